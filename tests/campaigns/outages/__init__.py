"""Measures how long real clients are out after a fault. See docs/results/outages.md."""
