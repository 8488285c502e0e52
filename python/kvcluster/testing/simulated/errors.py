"""The exceptions of a simulation."""


class SimulationError(BaseException):
    """The simulation cannot continue: a thread is stuck, time is up or an invariant is violated.

    It is no `Exception`, so that an application's retry loop does not hide it.
    """


class OutsideSimulationError(SimulationError, RuntimeError):
    """A real thread or process has used the simulation. A pool passes an `Exception` on."""


class TaskKilled(Exception):  # noqa: N818
    """The task has no result, because it was killed."""
