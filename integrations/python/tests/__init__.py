"""Run `python3 -m unittest` in the parent directory. The tests need a cluster."""
