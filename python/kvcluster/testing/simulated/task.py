"""A function that runs concurrently in a simulation, as an application's process would."""

from __future__ import annotations

import asyncio
import inspect
import math
import threading
from collections.abc import Callable
from typing import Any, Generic, TypeVar

from kvcluster.testing.simulated.errors import TaskKilled
from kvcluster.testing.simulated.scheduler import Killed, Scheduler, ThreadGroup

T = TypeVar("T")


class Task(Generic[T]):
    """The result of `SimulatedCluster.spawn`. It includes the threads that the function starts.

    Attributes:
        name: The name in the timeline.
        done: Whether the function has returned or raised, or the task is killed.
    """

    def __init__(
        self,
        scheduler: Scheduler,
        function: Callable[[], object],
        group: ThreadGroup,
        record: Callable[[str, str], None],
        disconnect: Callable[[ThreadGroup], None],
    ) -> None:
        self.name = group.name
        self.done = True
        self.unseen_error: BaseException | None = None
        self._scheduler = scheduler
        self._function = function
        self._group = group
        self._record = record
        self._disconnect = disconnect
        self._error: BaseException | None = None
        self._value: T
        self._start()

    def result(self, timeout: float | None = None) -> T:
        """Waits for the function, and returns its result or raises its exception.

        The result of `sys.exit(0)` is None.

        Raises:
            TaskKilled: `kill` has ended the task.
            TimeoutError: The task still runs after `timeout` virtual seconds.
        """
        if not self.done and not self._scheduler.wait(lambda: self.done, timeout):
            raise TimeoutError(f"{self.name} still runs after {timeout:g} virtual seconds")
        if self.unseen_error is self._error:
            self.unseen_error = None
        if self._error is not None:
            raise self._error
        return self._value

    def pause(self, seconds: float | None = None) -> None:
        """Stops the task for this time, or until `resume`. Its connections stay open."""
        length = "" if seconds is None else f" for {seconds:.3f} s"
        self._record("task_paused", f"{self.name} paused{length}")
        self._group.paused_until = math.inf if seconds is None else self._scheduler.after(seconds)

    def resume(self) -> None:
        """Ends a pause."""
        self._record("task_resumed", f"{self.name} resumed")
        self._group.paused_until = 0

    def kill(self) -> None:
        """Ends the task like a crash. Its connections close, and its locks become free.

        Its `finally` blocks run only when the cluster closes, and cannot send commands.
        """
        self._record("task_killed", f"{self.name} killed")
        self._scheduler.kill(self._group)
        self._disconnect(self._group)
        if not self.done:
            self._error, self.done = TaskKilled(f"{self.name} was killed"), True

    def restart(self) -> None:
        """Calls the function again. Kills the task first if it is running."""
        if not self.done:
            self.kill()
        self._record("task_restarted", f"{self.name} restarted")
        self._start()

    def _crash(self, seconds: float) -> None:
        """Kills the task, and restarts it after this time. `result` continues to wait."""
        if self.done:
            return
        self.kill()
        self.done, killed = False, self._error

        def restart() -> None:
            if self._error is killed and not self.done:
                self.done = True
                self.restart()

        self._scheduler.call_later(seconds, restart)

    def _start(self) -> None:
        self.done, self._group.paused_until = False, 0
        self._error = None
        self._scheduler.start(threading.Thread(target=self._run, name=self.name), self._group)

    def _run(self) -> None:
        error: BaseException | None = None
        value: Any = None
        try:
            if inspect.iscoroutine(value := self._function()):
                value = asyncio.run(value)
        except Killed:
            return
        except BaseException as raised:  # This includes the outcomes of pytest.
            if not isinstance(raised, SystemExit) or raised.code not in (0, None):
                error = raised
        self._scheduler.check_alive()  # The function may have caught `Killed`.
        self._error, self.unseen_error = error, self.unseen_error or error
        self.done = True
        if error is None:
            self._value = value
        else:
            self._record("task_failed", f"{self.name} raised {type(error).__name__}: {error}")
