"""Finds the cluster, logs in, and sends requests. Decision 167 has the reason for this port."""
