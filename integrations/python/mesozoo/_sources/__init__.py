"""Sends a local directory as a source, by the rules of cli/sources/."""
