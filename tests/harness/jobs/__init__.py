"""Producers and workers of job libraries, and the stores that they use during faults."""
