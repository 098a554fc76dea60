"""Cancels an executor's calls on Ctrl-C, and otherwise waits for them before the program exits.

The module installs no signal handler. It sees a KeyboardInterrupt that passes through one of its
own functions, that ends a program, or that ends a notebook's cell in `wait` or `as_completed`.
"""

import concurrent.futures.thread
import logging
import os
import sys
import threading
import time
import traceback
import weakref
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from typing import Any, Protocol

# How long after its SIGINT Jupyter's request to shut down may arrive.
_SHUTDOWN_SECONDS = 1
_POLL_SECONDS = 0.02
# A short wait at exit needs no explanation.
_SILENT_EXIT_SECONDS = 5

_log = logging.getLogger("mesozoo")


class Interruptible(Protocol):
    def cancel_all(self) -> None:
        """Cancels all futures, and waits briefly until their tasks are killed."""

    def count_unsettled(self) -> int: ...

    def wait_for_all(self) -> None:
        """Waits until all futures are done."""


_watched: weakref.WeakSet[Interruptible] = weakref.WeakSet()
_has_hooks = False
_is_main_over = False


def _get_shell() -> Any:
    """Returns IPython's shell, or None outside it."""
    return getattr(sys.modules.get("IPython"), "get_ipython", lambda: None)()


def is_exiting() -> bool:
    return _is_main_over or getattr(_get_shell(), "exit_now", False)


def handle(error: KeyboardInterrupt, target: Interruptible) -> None:
    """Cancels the target's calls, once for each interrupt.

    Jupyter sends SIGINT before it restarts a kernel, too. Whoever restarts a notebook expects to
    fetch the results afterwards, so we wait a moment for the request that would follow.
    """
    handled = vars(error).setdefault("_mesozoo_handled", set())
    if id(target) in handled:
        return
    handled.add(id(target))
    shell = _get_shell()
    until = time.monotonic() + _SHUTDOWN_SECONDS
    try:
        while hasattr(shell, "kernel") and not shell.exit_now and time.monotonic() < until:
            time.sleep(_POLL_SECONDS)
    finally:
        if not _is_kernel_exiting():
            target.cancel_all()


def _is_kernel_exiting() -> bool:
    shell = _get_shell()
    return hasattr(shell, "kernel") and bool(shell.exit_now)


@contextmanager
def cancel_on_interrupt(target: Interruptible) -> Iterator[None]:
    try:
        yield
    except KeyboardInterrupt as error:
        handle(error, target)
        raise


def watch(target: Interruptible) -> None:
    global _has_hooks
    _watched.add(target)
    if _has_hooks:
        return
    _has_hooks = True
    # The standard pools use this private hook too. The public `atexit` runs only after they have
    # stopped their threads, which asyncio needs to reconnect. Later hooks run first.
    vars(threading)["_register_atexit"](_before_exit)
    if hasattr(os, "register_at_fork"):
        os.register_at_fork(after_in_child=_watched.clear)
    if shell := _get_shell():
        shell.events.register("post_run_cell", _after_cell)


def _before_exit() -> None:
    global _is_main_over
    _is_main_over = True
    if _is_kernel_exiting():
        return
    targets = list(_watched)
    # In an interactive shell, the last exception is not the one that has ended the program.
    is_script = not hasattr(sys, "ps1") and _get_shell() is None
    error = getattr(sys, "last_value", None) if is_script else None
    try:
        if not isinstance(error, KeyboardInterrupt):
            until = time.monotonic() + _SILENT_EXIT_SECONDS
            while any(one.count_unsettled() for one in targets) and time.monotonic() < until:
                time.sleep(_POLL_SECONDS)
            if count := sum(target.count_unsettled() for target in targets):
                _log.warning("mesozoo: waiting for %d calls at exit; Ctrl-C cancels them", count)
            for target in targets:
                target.wait_for_all()
    except KeyboardInterrupt as interrupt:
        error = interrupt
    if isinstance(error, KeyboardInterrupt):
        for target in targets:
            with suppress(KeyboardInterrupt):
                handle(error, target)


def _after_cell(result: Any) -> None:
    """`wait` and `as_completed` block on an event of their own, so only their frames show us."""
    error = getattr(result, "error_in_exec", None)
    if not isinstance(error, KeyboardInterrupt):
        return
    waits = (concurrent.futures.wait.__code__, concurrent.futures.as_completed.__code__)
    for frame, _ in traceback.walk_tb(error.__traceback__):
        if frame.f_code in waits:
            owners = {getattr(future, "owner", None) for future in frame.f_locals["fs"]}
            for target in [each for each in _watched if each in owners]:
                handle(error, target)
