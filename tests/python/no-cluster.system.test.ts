/** The tests and checkers of integrations/python that start no cluster. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { join, resolve } from 'node:path';
import { beforeAll, expect, it, vi } from 'vitest';
import { ensureNotebookPackages } from '../support/python.ts';

/** The limit is for each case, because a busy machine may need longer than this for all scripts. */
const SILENCE_MS = 900_000;

vi.setConfig({ testTimeout: 0, hookTimeout: 300_000 });
const source = resolve(import.meta.dirname, '../../integrations/python');
let bin: string;

beforeAll(async () => {
  ({ bin } = await ensureNotebookPackages());
});

/** Returns stdout and stderr. Fails the test unless the exit code is 0. */
async function runModule(command: string): Promise<string> {
  const env = {
    ...process.env,
    PATH: `${bin}:${process.env.PATH}`,
    PYTHONPYCACHEPREFIX: join(bin, '../bytecode'),
    PYRIGHT_PYTHON_IGNORE_WARNINGS: '1',
  };
  const args = ['-m', ...command.split(' ')];
  const child = spawn('python', args, { cwd: source, env, stdio: ['ignore', 'pipe', 'pipe'] });
  using deadline = setTimeout(() => child.kill(), SILENCE_MS);
  let output = '';
  for (const stream of [child.stdout, child.stderr])
    stream.setEncoding('utf8').on('data', (text: string) => {
      output += text;
      deadline.refresh();
    });
  const [status] = await once(child, 'close');
  expect(status, output).toBe(0);
  return output;
}

it.each(['link', 'limits', 'worker', 'scripts'])('the tests of the %s pass', async (name) => {
  // With -v, the output names a case that hangs.
  expect(await runModule(`unittest -v tests.test_${name}`)).toMatch(/Ran [1-9]\d* tests.*\n\nOK\n/);
});

it.each([
  'mypy --cache-dir /dev/null mesozoo tests/typed_usage.py',
  'pyright mesozoo tests/typed_usage.py',
  'ruff check --no-cache',
  'ruff format --no-cache --check',
])('%s finds nothing', async (command) => {
  await runModule(command);
});
