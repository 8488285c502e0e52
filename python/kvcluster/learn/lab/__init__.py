"""The lab: a web page that shows a live cluster and injects faults. Needs the `lab` extra.

- `view`: converts node statuses to the JSON that the page renders.
- `terms`: infers the terms of log entries.
- `roster`: follows the membership.
- `events`: selects the events, and finds the cause of each election.
- `names`: replaces addresses in messages with the names of the nodes.
- `controller`: polls the nodes and implements the page's actions.
- `workload`: reads, writes and generates load.
- `charts`: draws the throughput and latency.
- `app`: the HTTP routes and access control.
- `serve`: runs the cluster and the web server.
- `static/`: the page, which has no external dependencies.
"""
