"""One small program for each Redis library, with the library's default settings.

The first argument is the role of the program:

- `write` runs one command for each line of its input. `KEY NUMBER` appends the number to a list,
  and `KEY` pops the list's first element. It prints `ok` and any popped element, or an error. The
  programs of job libraries and Socket.IO read only numbers, and enqueue or broadcast each. If a
  program also reads, an error or a wrong value of a read contains `failed read`.
- `subscribe` prints the messages of the channel `news`, or the broadcasts. An error is a line that
  starts with `error`. If the library raises one, the program subscribes again.
- `work` runs jobs, which append their numbers to the file of `jobs.ledger`.

`REDIS_URL` names the server. If `SENTINELS` lists hosts, the program asks them for the primary
instead. If `TIMEOUTS` is set, it uses the settings in
docs/guides/connecting.md#timeouts-without-the-proxy.
"""

from pathlib import Path

PROGRAMS = Path(__file__).resolve().parent
