"""Runs Python functions as tasks (decision 168)."""
