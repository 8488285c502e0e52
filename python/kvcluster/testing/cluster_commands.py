"""Aiming faults at the commands of a cluster's clients."""

from __future__ import annotations

import itertools
import warnings
from abc import abstractmethod
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from typing import Generic, TypeVar

from kvcluster.testing.cluster_view import ClusterView
from kvcluster.testing.command_faults import (
    Command,
    CommandFault,
    CommandFaults,
    CommandTarget,
    FaultNotFired,
)
from kvcluster.testing.waiting import attach_note

T = TypeVar("T")
# Each run is one command longer, so the time grows with the square of this limit.
_MAX_TRIALS = 200


@dataclass(frozen=True, slots=True)
class Trial(Generic[T]):
    """One run of the operation that `fail_each_command` tests.

    Attributes:
        command: The command that the fault hit. None in the last run, which has no fault.
        result: What the operation returned, or None if it raised.
        error: What the operation raised, or None.
    """

    command: Command | None
    result: T | None
    error: Exception | None


class ClusterCommands(ClusterView):
    """The faults that hit one command of a client from `url`, `client` or `async_client`."""

    def __init__(self, ids: Iterable[int]) -> None:
        super().__init__(ids)
        self._command_faults = CommandFaults(self._on_fault_fired)

    def on_command(
        self,
        name: str | None = None,
        *,
        key: str | bytes | None = None,
        count: int = 1,
        client: str | None = None,
    ) -> CommandTarget:
        """Selects a future command. A method of the result arms a fault for it.

        >>> cluster.on_command("DECR", key="stock", count=2).lose_reply()  # doctest: +SKIP

        Args:
            name: The command, in any case. `INCR`, `DECR`, `DELETE` and `EVAL` also select what
                redis-py sends for them. The default is any command except those that libraries
                send on their own, such as `HELLO`, `CLIENT` and `PING`.
            key: One of the command's keys.
            count: The number of the matching command, counted from 1 and including retries. If
                several faults select one message, the oldest hits it and the others wait.
            client: The name of the connection, which is redis-py's option `client_name`.
        """
        self._require_faults()
        return self._command_faults.select(name, key, count, client)

    def lose_next_reply(self, command: str | None = None) -> CommandFault:
        """Short for `on_command(command).lose_reply()`."""
        return self.on_command(command).lose_reply()

    def fail_each_command(
        self,
        operation: Callable[[], T],
        *,
        check: Callable[[Trial[T]], object],
        setup: Callable[[], object] = lambda: None,
        fault: Callable[[CommandTarget], CommandFault] = CommandTarget.lose_reply,
        client: str | None = None,
    ) -> list[Trial[T]]:
        """Runs `operation` once for each of its commands, with a fault at that command.

        Each run calls `setup`, `operation`, `recover` and `check`. The last run has no fault. An
        exception of `operation` goes to `check`, unless it is a failed assertion.

        Args:
            fault: Arms the fault, such as `CommandTarget.lose_request`.
            client: Counts only the commands of the connections with this name.

        Raises:
            ValueError: The operation sends no command, or more than 200.
        """
        trials: list[Trial[T]] = []
        for number in itertools.count(1):
            setup()
            armed = fault(self.on_command(count=number, client=client))
            try:
                trials.append(self._run_trial(operation, armed))
                self.recover()
                check(trials[-1])
            except Exception as error:
                what = armed if armed.is_set() else "no fault"
                attach_note(error, f"Run {number} of fail_each_command: ", str(what))
                raise
            if not armed.is_set():
                break
            if number > _MAX_TRIALS:
                raise ValueError(f"the operation sends more than {_MAX_TRIALS} commands: split it")
        if len(trials) == 1:
            raise ValueError("no fault fired: the operation must use the cluster's url or client()")
        return trials

    def check_faults(self) -> None:
        """Warns with `FaultNotFired` about each pending fault, once.

        It also raises the exception of a function given to `before_reply`. `recover`, the end of
        the cluster and the end of each test call it. To withdraw a fault, call `heal` first.
        """
        faults = self._command_faults
        faults.raise_errors()
        reported, faults.reported = faults.reported, self._unfired_faults()
        if unfired := [fault for fault in faults.reported if fault not in reported]:
            message = (
                f"a fault never fired: {'; '.join(unfired)}.{faults.hint} "
                "Correct the fault, or withdraw it with heal()."
            )
            warnings.warn(FaultNotFired(message), stacklevel=2)

    @abstractmethod
    def recover(self) -> None: ...

    @abstractmethod
    def _require_faults(self) -> object: ...

    def _unfired_faults(self) -> list[str]:
        return self._command_faults.unfired

    def _run_trial(self, operation: Callable[[], T], armed: CommandFault) -> Trial[T]:
        try:
            result = operation()
        except AssertionError:
            raise
        except Exception as error:
            if not armed.is_set():
                raise  # No fault explains it.
            return Trial(armed.command, None, error)
        finally:
            self._command_faults.cancel(armed)
            armed.release()
        return Trial(armed.command, result, None)

    def _on_fault_fired(self, fault: CommandFault) -> None:
        self._record(0, f"{'lost' if fault.is_loss else 'held'}_{fault.stage.value}", str(fault))
