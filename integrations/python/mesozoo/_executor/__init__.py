"""Runs Python functions as tasks (docs/design/actors.md#python)."""
