"""Real nodes and real application code in virtual time. See `SimulatedCluster`.

- `cluster` has the public methods, and `parts` the processes, links and disks behind them.
- `scheduler` runs one thread at a time, and advances the nodes while all threads wait.
- `interception` makes clocks, locks, threads and redis-py's sockets use that scheduler.
- `connections` implements those sockets.
- `random_faults` draws a fault for each command, and `seed_search` tries seeds under pytest.
"""
