"""The program of a call's task. The executor sends this file with the task.

It imports nothing of mesozoo, so a host needs only Python and cloudpickle. Its syntax is that of
Python 3.6, so that an old interpreter gets as far as saying that it is the wrong one.

The *calls file* has the pickle of the function, one pickle for each call's arguments, and then the
offset of each of those in eight bytes. The *report* is JSON: `kind` is "value" or
"exception", with a pickle in `base64` or in the sandbox's `file`. Any other `kind` has a `problem`.
"""

import binascii
import json
import os
import pickle
import sys

# Larger results stay on this host until they are fetched. A report passes through the quorum.
REPORT_BYTES_MAX = 12 * 1024
EXIT_RAISED = 1
# This host cannot run the function, but another may (EX_CONFIG).
EXIT_UNUSABLE_HOST = 78


def main() -> int:
    # The function may change the directory and the environment.
    sandbox = os.environ["MESOZOO_SANDBOX"]
    with open(os.path.join(sandbox, "call.json")) as file:
        settings = json.load(file)
    here = f"{sys.executable} on {os.uname().nodename}"
    version = "{}.{}".format(*sys.version_info)
    if version != settings["python"]:
        # A function is pickled as bytecode, which crashes another minor release.
        problem = f"needs Python {settings['python']}, but {here} is {version}"
        return refuse(sandbox, f"{problem}; name the right one with Executor(python=...)")
    # The submitter's own modules are found as they are there. Its other packages must not hide
    # those of an interpreter that it has named.
    sys.path[:1] = settings["path"] or [os.getcwd()]
    try:
        import cloudpickle
    except ImportError:
        return refuse(sandbox, f"needs cloudpickle, but {here} lacks it; install it there")

    if not os.path.exists(os.path.join(sandbox, settings["calls"])):
        problem = f"cannot find its arguments in {settings['calls']} on {os.uname().nodename}"
        remedy = (
            "the hosts must share that directory, and a call that has ended must be submitted anew"
        )
        return refuse(sandbox, f"{problem}: {remedy}", kind="arguments")
    # The submitter's definitions must not replace those of this file.
    sys.modules["__main__"] = type(sys)("__main__")
    exit_code = EXIT_UNUSABLE_HOST
    try:
        (function, initializer, initargs), chunk = load_call(sandbox, settings)
        exit_code = EXIT_RAISED
        if initializer is not None:
            initializer(*initargs)
        values = []
        for args, kwargs in chunk:
            values.append(function(*args, **kwargs))
        del chunk
        store(sandbox, "value", cloudpickle.dumps(values))
        return 0
    except BaseException as error:
        import traceback

        frames = error.__traceback__ and error.__traceback__.tb_next
        text = "".join(traceback.format_exception(type(error), error, frames))
        sys.stderr.write(text)
        # The client can show the text even if it cannot restore the exception.
        try:
            pickled = cloudpickle.dumps(error)
        except Exception:
            pickled = b""
        store(
            sandbox,
            "exception",
            pickle.dumps((os.uname().nodename, text, type(error).__name__, pickled)),
        )
        return exit_code


def load_call(sandbox: str, settings: "dict[str, Any]") -> "tuple[Any, Any]":
    index = int(os.environ["MESOZOO_INDEX"]) if settings["isArray"] else 0
    with open(os.path.join(sandbox, settings["calls"]), "rb") as file:
        function = load_part(file)
        file.seek(8 * (index - settings["count"]), os.SEEK_END)
        file.seek(int.from_bytes(file.read(8), "big"))
        return function, load_part(file)


def load_part(file: "Any") -> "Any":
    """Reads what `pickling.dump` has written."""
    unpickler = pickle.Unpickler(file)
    value = unpickler.load()
    vars(sys.modules["__main__"]).update(unpickler.load())
    return value


def store(sandbox: str, kind: str, pickled: bytes) -> None:
    if len(pickled) <= REPORT_BYTES_MAX:
        write_report(sandbox, kind=kind, base64=binascii.b2a_base64(pickled).decode())
        return
    import zlib

    # The agent looks for the name in the working directory first, so no file there may have it.
    name = f"result-{os.urandom(16).hex()}"
    with open(os.path.join(sandbox, name), "wb") as file:
        file.write(pickled)
        file.flush()
        os.fsync(file.fileno())
    write_report(sandbox, kind=kind, file=name, crc32=zlib.crc32(pickled))


def refuse(sandbox: str, problem: str, kind: str = "python") -> int:
    print(f"The call {problem}", file=sys.stderr)
    write_report(sandbox, kind=kind, problem=problem)
    return EXIT_UNUSABLE_HOST


def write_report(sandbox: str, **fields: object) -> None:
    with open(os.path.join(sandbox, "report"), "w") as file:
        json.dump(fields, file)


# Importing `typing` would slow every call.
TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing import Any

if __name__ == "__main__":
    sys.exit(main())
