"""One small program for each Redis library, with the library's default settings.

The first argument is the role of the program:

- `write KEY` reads a number from each line of its input, and appends it to the list KEY. It prints
  `ok` or an error. The programs of job libraries enqueue the number as a job instead.
- `subscribe` prints the messages of the channel `news`. An error is a line that starts with
  `error`. If the library raises one, the program subscribes again.
- `work` runs jobs, which append their numbers to the file of `jobs.ledger`.

`REDIS_URL` names the server. If `SENTINELS` lists hosts, the program asks them for the primary
instead. If `TIMEOUTS` is set, it uses the settings in
docs/guides/connecting.md#timeouts-without-the-proxy.
"""

from pathlib import Path

PROGRAMS = Path(__file__).resolve().parent
