/** Runs the table of integrations/python/tests/scripts/ with the oracle, and on one real cluster. */
import { execFile } from 'node:child_process';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, expect, it, vi } from 'vitest';
import { startCluster, type TestCluster } from '../cluster/harness.ts';
import { ensureDifferentialPackages } from '../support/python.ts';

vi.setConfig({ testTimeout: 900_000, hookTimeout: 300_000 });
const source = resolve(import.meta.dirname, '../../integrations/python');
let cluster: TestCluster;
let bin: string;

beforeAll(async () => {
  bin = await ensureDifferentialPackages();
  cluster = await startCluster({ coords: 1, masters: 1, agents: 1, auth: 'required' });
});
afterAll(() => cluster.stop());

it.each(['oracle', 'Pool', 'Executor'])('each script prints its output with %s', async (kind) => {
  const env = {
    ...process.env,
    PYTHONPYCACHEPREFIX: join(bin, '../bytecode'),
    MESOZOO_NATS: cluster.natsUrl,
  };
  const args = ['-m', 'unittest', 'tests.test_differential', '-k', `*_${kind}`];
  const { stderr } = await promisify(execFile)(join(bin, 'python'), args, { cwd: source, env });
  expect(stderr).toMatch(/Ran [1-9]\d+ tests.*\n\nOK\n/);
});
