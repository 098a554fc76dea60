"""What holds for both `Executor` and `Pool`."""

import concurrent.futures
import contextlib
import importlib
import io
import os
import subprocess
import sys
import tempfile
import time
import warnings
from collections.abc import Callable
from pathlib import Path
from typing import Any
from unittest import mock

import cloudpickle
import numpy

import mesozoo

# As the functions of a script are.
cloudpickle.register_pickle_by_value(sys.modules[__name__])
PACKAGE_PARENT = str(Path(mesozoo.__file__).parents[1])


def wait_until(condition: Callable[[], object]) -> None:
    while not condition():
        time.sleep(0.05)


def block(name: str) -> str:
    """Runs until the file `go` exists."""
    Path(f"started-{name}").touch()
    wait_until(Path("go").exists)
    return name


def invert(number: int) -> float:
    return 1 / number


class CommonCases:
    kind: Any

    def setUp(self: Any) -> None:
        self.enterContext(contextlib.chdir(self.enterContext(tempfile.TemporaryDirectory())))
        self.client = self.enterContext(mesozoo.Client())
        self.executor = self.create()

    def create(self: Any, *args: Any, **options: Any) -> Any:
        executor = self.kind(*args, **{"cpus": 0.1, **options})
        self.addCleanup(executor.shutdown, wait=False)
        self.addCleanup(executor._tracker.cancel_all)
        return executor

    def expect_failure(
        self: Any, future: concurrent.futures.Future[Any], kind: str, text: str
    ) -> None:
        error = future.exception()
        assert isinstance(error, mesozoo.CallError), error
        self.assertRegex(f"{error.kind}: {error}", f"(?s)^{kind}: call .*{text}")

    def write_modules(self: Any, files: dict[str, str]) -> None:
        for name, text in files.items():
            Path(name).parent.mkdir(exist_ok=True)
            Path(name).write_text(text)
        self.enterContext(mock.patch.object(sys, "path", [os.getcwd(), *sys.path]))
        self.enterContext(mock.patch.dict(sys.modules))

    def test_calls_run_the_modules_of_their_submission(self: Any) -> None:
        source = """
import os, time
def run(_):
    while not os.path.exists("go"): time.sleep(0.05)
    import later
    return "{}", later.WORD
"""
        self.write_modules({"model.py": source.format("old"), "later.py": "WORD = 'old'"})
        model, executor = importlib.import_module("model"), self.create(1)
        results = executor.map(model.run, range(2))
        Path("model.py").write_text(source.format("newer"))
        Path("later.py").write_text("WORD = 'newer'")
        Path("go").touch()
        self.assertEqual(list(results), [("old", "old")] * 2)
        importlib.reload(model)
        self.assertEqual(executor.submit(model.run, 0).result(), ("newer", "newer"))

    def test_own_modules_need_no_shared_directory(self: Any) -> None:
        def call() -> float:
            from kit import parts  # type: ignore[import-not-found]

            return float(parts.divide(1))

        parts = "from . import ZERO\ndef divide(n):\n    return n / ZERO\n"
        self.write_modules({"kit/__init__.py": "ZERO = 0", "kit/parts.py": parts})
        future = self.create(here=False, python=sys.executable).submit(call)
        Path("kit").rename("gone")
        self.assertIsInstance(future.exception(), ZeroDivisionError)
        self.assertIn("return n / ZERO", str(future.exception().__cause__))

    def test_each_call_gets_its_own_copy_of_a_large_value(self: Any) -> None:
        def add(array: Any, number: int) -> float:
            array[1] += number
            return float(array[1])

        array, executor = numpy.zeros(300_000), self.create(1)
        results = executor.map(add, [array] * 2, [1, 2])
        # No sample of the array has this item.
        array[1] = 10
        self.assertEqual([executor.submit(add, array, 3).result(), *results], [13, 1, 2])

    def test_arguments_keep_their_references_to_a_repeated_one(self: Any) -> None:
        nodes = [[number] for number in range(30_000)]
        results = self.executor.map(
            lambda all, one: all[one[0]] is one, [nodes] * 2, nodes, chunksize=2
        )
        self.assertEqual(list(results), [True, True])

    def test_a_shared_value(self: Any) -> None:
        handle = self.executor.share({"array": numpy.ones(100_000), "scale": lambda n: 2 * n})
        future = self.executor.submit(
            lambda nested: (handle["scale"](nested[0]["array"].sum()), nested[0] is handle),
            [handle],
        )
        self.assertEqual(future.result(), (200_000, True))

    def test_what_the_initializer_stores_stays(self: Any) -> None:
        program = f"""
import mesozoo
model, state, scale = None, {{}}, 1
class Holder: item = None
def load():
    global model
    model, state["ready"], Holder.item = "model", True, scale
def read(): return model, state, Holder.item, scale
with mesozoo.{self.kind.__name__}(1, initializer=load, cpus=0.1) as executor:
    print(executor.submit(lambda function: function(), read).result())
    scale = 2
    print(executor.submit(read).result()[3])"""
        printed = subprocess.check_output([sys.executable, "-Bc", program], text=True)
        self.assertEqual(printed, "('model', {'ready': True}, 1, 1)\n2\n")

    def test_libraries_get_as_many_threads_as_the_call_has_cpus(self: Any) -> None:
        def read() -> list[str | None]:
            return [os.getenv(name) for name in ("OPENBLAS_NUM_THREADS", "MKL_NUM_THREADS")]

        executor = self.create(cpus=1.1, env={"MKL_NUM_THREADS": "7"})
        self.assertEqual(executor.submit(read).result(), ["2", "7"])

    def test_warnings_exceptions_and_output_reach_the_caller(self: Any) -> None:
        class Diverged(Exception):
            def __init__(self, step: int, loss: float) -> None:
                super().__init__(f"{loss} at {step}")
                self.step = step

        def fit(fails: bool) -> None:
            for _ in range(3):
                warnings.warn("did not converge", RuntimeWarning, stacklevel=1)
            print("printed")
            os.system("echo from a child >&2")
            if fails:
                raise Diverged(3, 0.5)

        executor = self.create(1, show_output=True)
        out = self.enterContext(contextlib.redirect_stdout(io.StringIO()))
        err = self.enterContext(contextlib.redirect_stderr(io.StringIO()))
        with warnings.catch_warnings(record=True) as caught:
            warnings.simplefilter("default", RuntimeWarning)
            done, failed = executor.submit(fit, False), executor.submit(fit, True)
            self.assertIsNone(done.result())
            error = failed.exception()
        self.assertEqual((type(error), str(error), error.step), (Diverged, "0.5 at 3", 3))
        shown = [str(one.message) for one in caught if one.category is RuntimeWarning]
        self.assertEqual(shown, ["did not converge"])
        self.assertEqual((out.getvalue(), err.getvalue()), ("printed\n" * 2, "from a child\n" * 2))
        with warnings.catch_warnings():
            warnings.simplefilter("error", RuntimeWarning)
            self.assertRaises(RuntimeWarning, executor.submit(fit, False).result)

    def test_calls_that_wait_for_calls_of_their_own_end(self: Any) -> None:
        kind, cpus = self.kind, round(self.executor._max_workers / 25, 1)

        def outer(name: str) -> object:
            Path(name).touch()
            wait_until(lambda: Path("a").exists() and Path("b").exists())
            with kind(cpus=cpus) as inner:
                try:
                    return sum(inner.map(abs, range(2)))
                except mesozoo.CallError as error:
                    return error.kind, "max_workers" in error.message

        # Two of them fit, and no third. When one has failed, the other may succeed.
        values = set(self.create(cpus=cpus).map(outer, "ab"))
        self.assertEqual(values - {1}, {("deadlock", True)})

    def test_calls_that_wait_for_commands_of_their_own_end(self: Any) -> None:
        cpus = round(self.executor._max_workers / 25, 1)

        def outer(name: str) -> object:
            Path(name).touch()
            wait_until(lambda: Path("a").exists() and Path("b").exists())
            with mesozoo.Client() as client:
                task = first = client.submit(name=name, command="true", resources={"cpus": cpus})
                if name == "b":
                    task = client.submit(name="second", command="true", depends_on=[first])
                try:
                    return client.wait(task)[0]["state"]
                except mesozoo.MesozooError as error:
                    client.kill(first)
                    return error.code

        values = set(self.create(cpus=cpus).map(outer, "ab"))
        self.assertEqual(values - {"TASK_FINISHED"}, {"DEADLOCK"})

    def test_dask_learns_how_many_calls_may_run(self: Any) -> None:
        total = self.client.request("cluster.overview", {})["resources"]["total"]["cpus"]
        self.assertEqual((self.create(6)._max_workers, self.executor._max_workers), (6, total * 10))
