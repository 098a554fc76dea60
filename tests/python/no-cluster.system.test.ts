/** The tests and checkers of integrations/python that start no cluster. */
import { spawnSync } from 'node:child_process';
import { join, resolve } from 'node:path';
import { beforeAll, expect, it, vi } from 'vitest';
import { ensureNotebookPackages } from '../support/python.ts';

vi.setConfig({ testTimeout: 900_000, hookTimeout: 300_000 });
const source = resolve(import.meta.dirname, '../../integrations/python');
let bin: string;

beforeAll(async () => {
  ({ bin } = await ensureNotebookPackages());
});

/** Returns stdout and stderr. Fails the test unless the exit code is 0. */
function runModule(command: string): string {
  const env = {
    ...process.env,
    PATH: `${bin}:${process.env.PATH}`,
    PYTHONPYCACHEPREFIX: join(bin, '../bytecode'),
    PYRIGHT_PYTHON_IGNORE_WARNINGS: '1',
  };
  const args = ['-m', ...command.split(' ')];
  const options = { cwd: source, env, encoding: 'utf8', timeout: 900_000 } as const;
  const { status, stdout, stderr } = spawnSync('python', args, options);
  expect(status, stdout + stderr).toBe(0);
  return stdout + stderr;
}

it.each(['link', 'limits', 'worker', 'scripts'])('the tests of the %s pass', (name) => {
  expect(runModule(`unittest tests.test_${name}`)).toMatch(/Ran [1-9]\d* tests.*\n\nOK\n/);
});

it.each([
  'mypy --cache-dir /dev/null mesozoo tests/typed_usage.py',
  'pyright mesozoo tests/typed_usage.py',
  'ruff check --no-cache',
  'ruff format --no-cache --check',
])('%s finds nothing', (command) => {
  runModule(command);
});
