"""Simulated nodes and real application code in virtual time. See `SimulatedCluster`.

- `cluster` has the public methods, and `parts` the processes, links and disks behind them.
- `scheduler` runs one thread at a time, and advances the nodes while all threads wait.
- `interception` makes Python use that scheduler. It installs the `patches` of clocks, `locks`,
  `threads`, `sockets`, `polling`, `event_loops` and a few `libraries`.
- `connections` carries the bytes of those sockets.
- `random_faults` injects faults at commands, and `coverage` aims them at untried `places`.
- `seed_search` tries seeds and reduces a failure, and `pytest_search` does so under pytest.
- `unseen_errors` collects the failures of threads, and `report` formats the timeline.
"""
