"""The clients in a real Jupyter kernel."""

import os
import tempfile
import time
import unittest
from pathlib import Path
from typing import Any

from jupyter_client.manager import start_new_kernel

import mesozoo

SETUP = """
import concurrent.futures, os, sys, threading, time, traceback, mesozoo
def block(item):
    while not os.path.exists("go"): time.sleep(0.05)
    return item
def list_functions(thread):
    return {frame.name for frame in traceback.extract_stack(sys._current_frames()[thread])}
def announce_wait():
    def watch(cell=threading.get_ident()):
        while not {"result", "as_completed"} & list_functions(cell): time.sleep(0.05)
        open("waiting", "w").close()
    threading.Thread(target=watch).start()
executor = mesozoo.Executor(cpus=0.1)
"""


class JupyterTest(unittest.TestCase):
    def setUp(self) -> None:
        self.directory = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.client = self.enterContext(mesozoo.Client())
        environment = {**os.environ, "PYTHONPATH": str(Path(mesozoo.__file__).parents[1])}
        self.manager, self.kernel = start_new_kernel(600, cwd=self.directory, env=environment)
        self.addCleanup(self.manager.shutdown_kernel, now=True)
        self.addCleanup(self.kernel.stop_channels)
        self.execute(SETUP)

    def start(self, code: str) -> str:
        return self.kernel.execute(code, stop_on_error=False)

    def read_until(self, cell: str, kind: str) -> Any:
        """Returns the content of the cell's next message of this kind."""
        while True:
            message = self.kernel.get_iopub_msg(timeout=600)
            if message["parent_header"].get("msg_id") == cell:
                if message["msg_type"] == kind:
                    return message["content"]
                self.assertNotEqual(message["msg_type"], "error", message["content"])
                self.assertNotEqual(message["content"].get("execution_state"), "idle")

    def execute(self, code: str) -> str:
        """Returns the value of the cell's last expression."""
        cell = self.start(code if "\n" not in code else f"{code}\n0")
        return str(self.read_until(cell, "execute_result")["data"]["text/plain"])

    def start_waiting(self, wait: str) -> tuple[str, int]:
        number = int(self.execute("(results := executor.map(block, 'ab')).number"))
        cell = self.start(f"announce_wait()\n{wait}")
        while self.client.get(number)["array"]["running"] < 2:
            time.sleep(0.05)
        while not (self.directory / "waiting").exists():
            time.sleep(0.05)
        (self.directory / "waiting").unlink()
        return cell, number

    def test_both_clients_last_across_cells(self) -> None:
        self.execute("client = mesozoo.Client()\ncluster = await mesozoo.connect()")
        self.execute("import gc\ngc.collect()\ntask = client.submit(name='hi', command='echo hi')")
        self.assertEqual(self.execute("''.join(client.follow(task))"), r"'hi\n'")
        self.assertEqual(self.execute("await cluster.output(task)"), r"b'hi\n'")

    def test_a_cell_shows_the_remote_source_and_why_it_waits(self) -> None:
        cell = self.start("def f():\n    return 1 / 0\nexecutor.submit(f).result()")
        remote = "".join(self.read_until(cell, "error")["traceback"]).partition("direct cause")[0]
        self.assertIn("return 1 / 0", remote)
        cell = self.start("mesozoo.Executor(cpus=9999).submit(str).result()")
        self.assertIn("more than any agent has", self.read_until(cell, "stream")["text"])
        self.manager.interrupt_kernel()
        self.read_until(cell, "error")

    def test_an_interrupt_cancels(self) -> None:
        for wait in ("list(results)", "list(concurrent.futures.as_completed(results.futures))"):
            cell, number = self.start_waiting(wait)
            self.manager.interrupt_kernel()
            self.assertEqual(self.read_until(cell, "error")["ename"], "KeyboardInterrupt")
            self.assertEqual(self.client.wait(number)[0]["state"], "TASK_KILLED")

    def test_a_restart_does_not_cancel(self) -> None:
        _, number = self.start_waiting("with executor: list(results)")
        self.manager.restart_kernel()
        self.kernel.wait_for_ready(600)
        (self.directory / "go").touch()
        self.execute(SETUP)
        self.assertEqual(self.execute(f"list(executor.fetch({number}))"), "['a', 'b']")

    def test_a_pool_follows_the_notebook_and_ends_with_it(self) -> None:
        self.execute("pool = mesozoo.Pool(1, cpus=0.1, name='kernel', show_output=True)\nscale = 2")
        self.execute("def times(n):\n    print('called')\n    return scale * n")
        cell = self.start("pool.submit(times, 3).result()")
        self.assertEqual(self.read_until(cell, "stream")["text"], "called\n")
        self.assertEqual(self.execute("(scale := 5) and pool.submit(times, 3).result()"), "15")
        cell = self.start("announce_wait()\nlist(pool.map(block, 'ab'))")
        while not (self.directory / "waiting").exists():
            time.sleep(0.05)
        self.manager.interrupt_kernel()
        self.assertEqual(self.read_until(cell, "error")["ename"], "KeyboardInterrupt")
        self.assertEqual(self.execute("pool.submit(times, 1).result()"), "5")
        self.manager.shutdown_kernel()
        self.client.wait(*(task["taskId"] for task in self.client.tasks(name="kernel")))
