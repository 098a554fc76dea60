"""Decides which paths of a directory belong to its source, as cli/sources/list.ts does."""

import logging
import os
import re
import subprocess
from collections.abc import Iterator, Sequence
from pathlib import Path

from pathspec import GitIgnoreSpec

IGNORE_FILE = ".mesozooignore"
# A cluster's data with its passwords, a marker of `submit`, downloads, and large arguments.
_OWN_PATH = re.compile(
    r"(^|/)(\.mesozoo(-[0-9a-f]{32}|-get-\w+|-[\w-]+\.part)?|mesozoo-calls-[0-9a-f]{32})(/|$)"
)
# Without a repository, nobody has had a reason to ignore a file of secrets.
_SECRETS_NAME = re.compile(r"\.env(\.|$)")
# A hook sets these for its own repository, which may be another one.
_REPOSITORY_VARIABLES = re.compile(r"GIT_(DIR|WORK_TREE|INDEX_FILE|COMMON_DIR|PREFIX)")

# The rules of an ignore file, after the prefix of the paths to which they apply.
Level = tuple[str, GitIgnoreSpec]


def list_source(root: Path) -> Iterator[str]:
    """Yields relative paths, which may no longer exist. Raises OSError or ValueError."""
    own_rules = _read_rules(root / IGNORE_FILE)
    lister = _Lister(root, own_rules)
    top = next((one for one in (root, *root.parents) if (one / ".git").exists()), None)
    paths = [] if top is None else list(lister.list_repository(""))
    # The user has named a directory that its repository ignores, such as the output of a build.
    if top is None or (top != root and not paths and _run_git(root, "check-ignore", ".")):
        return lister.list_directory("", [])
    return iter(paths)


class _Lister:
    def __init__(self, root: Path, own_rules: GitIgnoreSpec) -> None:
        self._root = root
        self._own_rules = own_rules

    def list_repository(self, prefix: str) -> Iterator[str]:
        options = ("--cached", "--others", "--exclude-standard", "--exclude=node_modules")
        output = _run_git(self._root / prefix, "ls-files", "-z", *options)
        # A file with a merge conflict is listed several times.
        for name in dict.fromkeys(output.split("\0")[:-1]):
            path = prefix + name.removesuffix("/")
            # Git lists a submodule or a nested repository, but not its files.
            if self._is_repository(path):
                if not self._is_excluded(f"{path}/"):
                    yield from self.list_repository(f"{path}/")
            elif not self._is_excluded(path):
                yield path

    def list_directory(self, prefix: str, outer: Sequence[Level]) -> Iterator[str]:
        levels = [(prefix, _read_rules(self._root / prefix / ".gitignore")), *outer]
        for entry in list(os.scandir(self._root / prefix)):
            is_directory = entry.is_dir(follow_symlinks=False)
            path = prefix + entry.name + ("/" if is_directory else "")
            if entry.name in (".git", "node_modules") or self._is_excluded(path):
                continue
            if is_ignored := _apply_levels(levels, path):
                continue
            if is_ignored is None and _SECRETS_NAME.match(entry.name):
                logging.getLogger("mesozoo").warning(
                    "mesozoo: left out %r; to send it, add !NAME to .gitignore", entry.path
                )
            elif not is_directory:
                yield path
            elif self._is_repository(path):
                yield from self.list_repository(path)
            else:
                yield from self.list_directory(path, levels)

    def _is_excluded(self, path: str) -> bool:
        if _OWN_PATH.search(path):
            return True
        # Git's listing has no directories, so those above the path have not been checked.
        ends = [match.end() for match in re.finditer("/|$", path)] if self._own_rules else []
        return any(_apply_levels([("", self._own_rules)], path[:end]) for end in ends)

    def _is_repository(self, path: str) -> bool:
        directory = f"{self._root}/{path.removesuffix('/')}"
        return os.path.exists(f"{directory}/.git") and not os.path.islink(directory)


def _apply_levels(levels: Sequence[Level], path: str) -> bool | None:
    """Returns None if no rule matches. The last match of the innermost file decides."""
    for prefix, rules in levels:
        for rule in reversed(rules.patterns):
            # Unlike git, pathspec lets `a/**` match `a/` itself, and `!a/` all that is below it.
            name = path.removeprefix(prefix)
            if str(rule.pattern).endswith("/**"):
                name = name.removesuffix("/")
            matches = rule.regex.finditer(name) if rule.regex else ()
            if any(one.end() == len(name) or one.lastgroup is None for one in matches):
                return rule.include
    return None


def _read_rules(file: Path) -> GitIgnoreSpec:
    try:
        lines = file.read_text("utf-8-sig").splitlines() if file.exists() else []
        return GitIgnoreSpec.from_lines(lines)
    except ValueError as cause:
        raise ValueError(f"{file}: {cause}") from cause


def _run_git(directory: Path, *words: str) -> str:
    """Without git's answer we send nothing, because any guess could send a file that it ignores."""
    env = {
        name: value
        for name, value in os.environ.items()
        if not _REPOSITORY_VARIABLES.fullmatch(name)
    }
    problem = f"{directory} is in a git repository, and git cannot list its files"
    try:
        # A repository that was unpacked from an archive could name any program as its monitor.
        result = subprocess.run(
            ["git", "-c", "core.fsmonitor=", *words],
            cwd=directory,
            env={**env, "GIT_DISCOVERY_ACROSS_FILESYSTEM": "1"},
            capture_output=True,
        )
    except FileNotFoundError as cause:
        raise ValueError(f"{problem}: install git") from cause
    if result.returncode > (words[0] == "check-ignore") or result.returncode < 0:
        raise ValueError(f"{problem}: {result.stderr.decode(errors='replace').strip()}")
    return os.fsdecode(result.stdout)
