"""What `Executor` and `Pool` share in the caller's process."""
