"""The campaign for docs/guides/three-hosts.md."""
