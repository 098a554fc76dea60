/** Runs the cases on a real cluster, and expects what Slurm printed or a listed difference. */
import { userInfo } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';
import { commandsDirectory } from '#cli/slurm/command.ts';
import { treePaths } from '#protocol/znodes/paths.ts';
import { createLogger } from '#runtime/basics/log.ts';
import { connectTransport } from '#runtime/nats/nats.ts';
import { DataDirectory } from '#supervisor/config/data-directory.ts';
import { openTreeSession } from '#supervisor/nats/tree-session.ts';
import { isLong } from '#tests/long-form.ts';
import { startCluster, type TestCluster } from '../../harness.ts';
import { type Case, DIFFERENCES_PATH, readCases, readEntries } from './cases.ts';
import { FIRST_JOB_ID, NODE, runCase, type System } from './run-case.ts';

/** The short form runs only some of the cases. `npm test -- release slurm` runs all. */
const STRIDE = isLong ? 1 : 2;

const cases = readCases().filter((_, position) => position % STRIDE === 0);
const differences = new Map(readEntries(DIFFERENCES_PATH).map((entry) => [entry.name, entry]));
let cluster: TestCluster;
let system: System;

beforeAll(async () => {
  cluster = await startCluster({
    coords: 1,
    masters: 1,
    agents: 2,
    hostnames: ['n1', 'n2'],
    env: {
      MESOZOO_CPUS: String(NODE.cpus),
      MESOZOO_MEM: String(NODE.memMiB),
      MESOZOO_GPUS: String(NODE.gpus),
    },
  });
  await skipTaskNumbers();
  system = {
    directory: cluster.directory,
    env: { PATH: `${commandsDirectory}:/usr/bin:/bin`, MESOZOO_NATS: cluster.natsUrl },
    functions: `finish() { '${join(commandsDirectory, '../../mesozoo')}' wait "$@" >/dev/null 2>&1; }`,
    account: { name: userInfo().username },
  };
}, 180_000);
afterAll(async () => {
  await runCase(system, 'scancel --me --signal KILL');
  await cluster.stop();
});

describe('as under Slurm', { timeout: 300_000 }, () => {
  const replay = async ({ name, text, output }: Case) =>
    expect(await runCase(system, text), text).toBe(differences.get(name)?.output ?? output);
  for (const each of cases) if (each.runsAlone) it(each.name, () => replay(each));
  for (const each of cases) if (!each.runsAlone) it.concurrent(each.name, () => replay(each));
});

/** Makes the next leader believe that the history has the numbers below FIRST_JOB_ID. */
async function skipTaskNumbers(): Promise<void> {
  const secrets = new DataDirectory(cluster.directory).loadSecrets();
  const { transport, close } = await connectTransport({
    url: cluster.natsUrl,
    role: 'master',
    credentials: { kind: 'user', user: 'master', password: secrets.master },
    name: 'test',
    log: createLogger({ level: 'silent', fields: {} }),
  });
  const { client } = openTreeSession(transport, secrets.system);
  const data = JSON.stringify({ numbersUpTo: FIRST_JOB_ID - 1, watermarks: [] });
  const result = await new Promise((resolve) =>
    client.request('create', { path: treePaths.history, data }, resolve),
  );
  expect(result).toMatchObject({ ok: true });
  client.close();
  await close();
  const pid = cluster.pidOf('master-1');
  cluster.signal('master-1', 'SIGTERM');
  await vi.waitUntil(() => ![pid, undefined].includes(cluster.pidOf('master-1')), 60_000);
  await cluster.waitUntilHealthy();
}
