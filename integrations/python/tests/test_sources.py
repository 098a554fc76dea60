"""Sending a directory."""

import json
import os
import random
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path
from unittest import mock

import mesozoo
from mesozoo._sources import upload
from mesozoo._sources.listing import list_source

COMMAND = Path(__file__).resolve().parents[3] / "cli/mesozoo"


def write_files(directory: Path, files: dict[str, str]) -> Path:
    for path, text in files.items():
        (directory / path).parent.mkdir(parents=True, exist_ok=True)
        (directory / path).write_text(text)
    return directory


def git(directory: Path, *words: str) -> None:
    subprocess.run(["git", *words], cwd=directory, check=True, capture_output=True)


class SourcesTest(unittest.TestCase):
    def setUp(self) -> None:
        self.client = self.enterContext(mesozoo.Client())
        self.directory = self.create_directory()

    def create_directory(self) -> Path:
        return Path(self.enterContext(tempfile.TemporaryDirectory())).resolve()

    def read_output(self, task: str) -> str:
        self.client.wait(task)
        return self.client.output(task).decode()

    def test_a_task_runs_in_a_snapshot_and_a_retry_in_the_next(self) -> None:
        write_files(self.directory, {"app/run.sh": "cat ../made; exit 1", "package.json": "{}"})
        task = self.client.submit(
            name="sent",
            argv=["sh", "run.sh"],
            source=self.directory,
            install="echo installed >made",
            cwd="app",
            here=True,
        )
        write_files(self.directory, {"app/run.sh": "echo repaired"})
        self.assertEqual(self.read_output(task), "installed\n")
        retry = self.client.retry(task, source=self.directory)
        self.assertEqual(self.read_output(retry), "repaired\n")

    def test_the_calls_of_an_executor_share_one_snapshot(self) -> None:
        write_files(self.directory, {"data": "first"})
        with mesozoo.Executor(
            source=self.directory, python=sys.executable, client=self.client
        ) as executor:
            write_files(self.directory, {"data": "second"})
            self.assertEqual(executor.submit(Path("data").read_text).result(), "first")

    def test_the_command_line_gives_a_directory_the_same_id(self) -> None:
        files = {f"many/ü{at}": str(at) for at in range(400)}
        files |= {"large": "x" * 300_000, "empty": "", ".gitignore": "*.log", "a.log": ""}
        files |= {".mesozooignore": "data/", "data/set": "", "node_modules/a/b": "", ".env": ""}
        files |= {".mesozoo/password": ""}
        write_files(self.directory, {**files, "nested/code": "", "nested/.gitignore": "code"})
        git(self.directory / "nested", "init")
        (self.directory / "large").chmod(0o750)
        (self.directory / "link").symlink_to(self.create_directory())
        for _ in ("outside a repository", "inside one"):
            words = ["submit", "--dry-run", "--json", "--source", str(self.directory), "--", "true"]
            listing = json.loads(subprocess.check_output([COMMAND, *words]))["source"]
            self.assertEqual(self.client.upload(self.directory), listing["id"])
            git(self.directory, "init")

    def test_ignore_files_mean_outside_a_repository_what_they_mean_to_git(self) -> None:
        paths = ["a/a/x.c", "a/b/y", "a/x.c", "b/a/y", "b/b/x.c", "b/y", "x.c", "y"]
        parts = [["", "!"], ["", "/", "**/", "a/", "*/"], ["a", "b/", "*.c", "y", "a/**", "*/"]]
        choose = random.Random(1).choice
        directories = [self.directory, self.create_directory()]
        git(self.directory, "init")
        for _ in range(200):
            files = dict.fromkeys(paths, "")
            for name in (".gitignore", "a/.gitignore"):
                files[name] = "\n".join("".join(map(choose, parts)) for _ in range(3))
            theirs, ours = (sorted(list_source(write_files(one, files))) for one in directories)
            self.assertEqual(ours, theirs, files)

    def test_a_file_that_changes_while_it_is_sent_arrives_in_one_version(self) -> None:
        texts = [os.urandom(200_000).hex() for _ in range(2)]
        write_files(self.directory, {"file": texts[0]})
        send = upload._send

        async def edit_and_send(*arguments):
            if (self.directory / "file").read_text() != texts[1]:
                write_files(self.directory, {"file": texts[1]})
            return await send(*arguments)

        with mock.patch.object(upload, "_send", edit_and_send):
            task = self.client.submit(name="changed", command="cat file", source=self.directory)
        self.assertEqual(self.read_output(task), texts[1])

    def test_refusals(self) -> None:
        with self.assertRaisesRegex(mesozoo.MesozooError, "there is no such directory"):
            self.client.upload(self.directory / "none")
        with self.assertRaisesRegex(mesozoo.MesozooError, "has no files"):
            self.client.upload(self.directory)
        write_files(self.directory, {"small": "x", "huge": ""})
        os.truncate(self.directory / "huge", 2**40)
        with self.assertRaisesRegex(mesozoo.MesozooError, "PAYLOAD_TOO_LARGE: .* in huge"):
            self.client.upload(self.directory)
        git(self.directory, "init")
        with (
            mock.patch.dict(os.environ, PATH="/none"),
            self.assertRaisesRegex(mesozoo.MesozooError, "install git"),
        ):
            self.client.upload(self.directory)
