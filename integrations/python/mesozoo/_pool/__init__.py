"""`Pool`, whose workers stay while there are calls."""
