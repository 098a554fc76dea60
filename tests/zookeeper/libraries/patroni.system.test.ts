/**
 * Runs the leader election of Patroni, a PostgreSQL high-availability manager, through its own
 * ZooKeeper module.
 */
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { startCluster, type TestCluster } from '../../cluster/harness.ts';
import { UNPACKED_ROOT } from '../../prerequisites/debian.ts';
import { InteractiveProcess } from '../support/interactive.ts';
import { python } from '../support/third-party-clients.ts';

const TIMEOUT_MS = 120_000;
const PYTHON_PATH = `PYTHONPATH=${UNPACKED_ROOT}/usr/lib/python3/dist-packages`;

/** Waits for the next leader that a member reports. */
async function waitForLeader(member: InteractiveProcess): Promise<string> {
  await member.waitFor('leader: ');
  return await member.waitFor('\n');
}

describe('Patroni members', () => {
  let cluster: TestCluster;
  const members: InteractiveProcess[] = [];
  beforeAll(async () => {
    cluster = await startCluster({ masters: 1, agents: 0 });
  }, TIMEOUT_MS);
  afterAll(async () => {
    await Promise.all(members.map((member) => member.stop()));
    await cluster?.stop();
  });

  function start(name: string): InteractiveProcess {
    const servers = cluster.zookeeperAddresses.map(({ host, port }) => `${host}:${port}`);
    const program = join(import.meta.dirname, 'patroni_member.py');
    const member = new InteractiveProcess('env', [
      PYTHON_PATH,
      python,
      program,
      name,
      servers.join(),
    ]);
    members.push(member);
    return member;
  }

  async function areAllServing(): Promise<boolean> {
    const states = await cluster.coordStates();
    return states.filter(({ isServing }) => isServing).length === 3;
  }

  it(
    'keep their leader when any coord dies, and elect a new one when the leader dies',
    async () => {
      const first = start('first');
      expect(await waitForLeader(first)).toBe('first');
      const second = start('second');
      expect(await waitForLeader(second)).toBe('first');
      for (const coord of ['coord-1', 'coord-2', 'coord-3']) {
        await cluster.kill(coord);
        cluster.start(coord);
        while (!(await areAllServing()));
      }
      const third = start('third');
      expect(await waitForLeader(third)).toBe('first');
      await first.stop();
      expect(await waitForLeader(second)).toBe(await waitForLeader(third));
    },
    TIMEOUT_MS,
  );
});
