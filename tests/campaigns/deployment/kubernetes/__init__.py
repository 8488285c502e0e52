"""Installs and operates the Helm chart on a real Kubernetes with four hosts."""
