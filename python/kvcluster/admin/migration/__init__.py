"""Migration from and to Redis: import, comparison and export."""
