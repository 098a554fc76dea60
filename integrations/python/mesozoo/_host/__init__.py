"""The code that runs calls on a host. Every task gets it in a zip file, as `mesozoo_host`.

It imports nothing else of mesozoo, so a host needs only Python and cloudpickle. Every import delays
every call of an `Executor`, so `typing` and rarely used modules are imported only on demand.
"""
