"""The generated types of requests and replies."""
