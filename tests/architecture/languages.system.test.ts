/** Runs each language's usual checkers on the files that release 1.4.0 did not have. */
import { execFileSync, spawnSync } from 'node:child_process';
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { extname, join, resolve } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { resolveRevision } from '../operations/releases/build.ts';
import { ensureNotebookPackages } from '../support/python.ts';

const root = resolve(import.meta.dirname, '../..');
const directory = mkdtempSync(join(tmpdir(), 'mesozoo-languages-'));
let pythonTools: string;

const isTest = (file: string) => /(^|\/)tests\/|\.test\./.test(file);
/** tests/python checks the module with its own settings. */
const isLoosePython = (file: string) => /^(?!integrations\/python\/).*\.py$/.test(file);
const isShell = (file: string) =>
  /\.(sh|sbatch)$/.test(file) ||
  (extname(file) === '' && /^#!.*\b(ba)?sh\b/.test(readFileSync(join(root, file), 'utf8')));

/** `faulty` is a file that the checker must refuse. */
const checkers = [
  {
    command: 'shellcheck --external-sources',
    selects: isShell,
    faulty: ['a.sh', '#!/bin/sh\nrm $1\n'],
  },
  {
    command: 'ruff check --no-cache --select B,E,F,I --line-length 100',
    selects: isLoosePython,
    faulty: ['a.py', 'import os\n'],
  },
  {
    command: 'mypy --cache-dir /dev/null --disallow-untyped-defs --ignore-missing-imports',
    selects: (file: string) => isLoosePython(file) && !isTest(file),
    faulty: ['a.py', 'count: int = "one"\n'],
  },
  {
    // Perl's exit code ignores warnings.
    command: `sh -c '! perl -wc "$0" 2>&1 | grep -v "syntax OK$"'`,
    selects: (file: string) => file.endsWith('.pl'),
    faulty: ['a.pl', 'my $a1; my $a1;\n'],
  },
  {
    command: `javac -Xlint:all -Werror -d ${directory}`,
    selects: (file: string) => file.endsWith('.java'),
    faulty: ['A.java', 'class A { java.util.List raw; }\n'],
  },
  {
    command:
      'tsc --ignoreConfig --noEmit --allowJs --checkJs --skipLibCheck --module nodenext --types node',
    selects: (file: string) => /\.[cm]?js$/.test(file) && !isTest(file),
    faulty: ['a.mjs', "Math.abs('one');\n"],
  },
] as const;

function listNewFiles(): string[] {
  const list = (...args: string[]) =>
    execFileSync('git', ['-c', 'safe.directory=*', ...args], { cwd: root, encoding: 'utf8' })
      .split('\0')
      .filter(Boolean);
  const old = new Set(list('ls-tree', '-rz', '--name-only', resolveRevision('1.4.0')));
  const present = list('ls-files', '-z', '--cached', '--others', '--exclude-standard');
  const isOld = (file: string) => old.has(file.replace(/^docs\/(?=findings\/|site\/)/, ''));
  return present.filter((file) => !isOld(file) && existsSync(join(root, file)));
}

/** Returns the checker's output, or undefined if it accepts the file. */
function check(command: string, file: string): string | undefined {
  const PATH = `${pythonTools}:${root}/node_modules/.bin:${process.env.PATH}`;
  const { status, stdout } = spawnSync('sh', ['-c', `${command} "$0" 2>&1`, file], {
    cwd: root,
    env: { ...process.env, PATH },
    encoding: 'utf8',
  });
  return status === 0 ? undefined : stdout;
}

beforeAll(async () => {
  pythonTools = (await ensureNotebookPackages()).bin;
}, 300_000);
afterAll(() => rmSync(directory, { recursive: true }));

describe.each(checkers)('$command', { timeout: 300_000 }, ({ command, selects, faulty }) => {
  it('refuses a faulty file', () => {
    const [name, text] = faulty;
    writeFileSync(join(directory, name), text);
    expect(check(command, join(directory, name))).toContain(name);
  });

  it('accepts every new file', () => {
    const findings = listNewFiles()
      .filter(selects)
      .flatMap((file) => check(command, file) ?? []);
    expect(findings).toEqual([]);
  });
});
