"""Compares the data of two servers, using only read commands.

`keyspace` scans the databases. `key` compares one key, as a generator that yields commands and
receives their replies. `pipeline` runs hundreds of these generators per round trip.
"""
