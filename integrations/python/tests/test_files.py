"""Copies of a task's files."""

import tempfile
import unittest
from pathlib import Path
from unittest import mock

import mesozoo
from mesozoo._files import TaskFiles


class FilesTest(unittest.TestCase):
    def setUp(self) -> None:
        self.client = self.enterContext(mesozoo.Client())
        self.directory = Path(self.enterContext(tempfile.TemporaryDirectory()))

    def test_a_file_is_copied_whole_or_fails(self) -> None:
        name = "x" * 255
        task = self.client.submit(
            name="whole",
            command=f"mkdir r; head -c 3000000 /dev/zero >r/{name}",
            cwd=str(self.directory),
            artifacts=["r"],
        )
        [copy] = self.client.artifacts(task, self.directory / "got")
        self.assertEqual(copy.stat().st_size, 3_000_000)
        source = self.directory / "r" / name
        ask = TaskFiles._ask

        def read_while_writing(mode: str) -> bytes:
            async def ask_and_write(files: TaskFiles, **request: object) -> object:
                reply = await ask(files, **request)
                if request["offset"] == 0:
                    with source.open(mode) as file:
                        file.write(b"new")
                return reply

            with mock.patch.object(TaskFiles, "_ask", ask_and_write):
                return self.client.read_file(task, f"r/{name}")

        self.assertEqual(read_while_writing("ab"), bytes(3_000_000))
        with self.assertRaisesRegex(mesozoo.MesozooError, "was rewritten"):
            read_while_writing("r+b")
        (self.directory / "r" / "caf\udce9").touch()
        with self.assertRaisesRegex(mesozoo.MesozooError, "is not UTF-8"):
            self.client.artifacts(task, self.directory / "got")
