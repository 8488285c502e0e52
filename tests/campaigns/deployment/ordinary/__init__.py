"""Runs three nodes of the image for hours without a fault, under a light application."""
