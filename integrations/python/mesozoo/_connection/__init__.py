"""Finds the cluster, logs in, and sends requests.

docs/design/actors.md#python has the reason for this port.
"""
