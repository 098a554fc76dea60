/**
 * The supervisor closes the session of a master that has exited
 * (docs/design/sessions.md#closing-an-exited-masters-session). The session's timeout is longer than
 * the test waits, so nothing else can replace the leader.
 */
import { copyFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { pause, requestJson, startCluster } from './harness.ts';

const POLL = { timeout: 40_000, interval: 100 };

test('only the exit of the very process ends its leadership early', async () => {
  const env = { MESOZOO_SESSION_TIMEOUT_SECONDS: '60' };
  const cluster = await startCluster({ coords: 1, agents: 0, env, closesSessions: true });
  onTestFinished(() => cluster.stop());
  const client = await cluster.client();
  const listCandidates = async () =>
    (await requestJson(client, 'mz.znode.children', { path: '/mesos' })).children as string[];
  await expect.poll(listCandidates, POLL).toHaveLength(2);
  const leader = await cluster.leadingMaster();
  const standby = leader === 'master-1' ? 'master-2' : 'master-1';
  const [leading] = await listCandidates();
  const getFile = (name: string) => join(cluster.directory, name, 'session.json');
  const isWritten = (name: string) => statSync(getFile(name), { throwIfNoEntry: false })?.size;
  await expect.poll(() => isWritten(leader) && isWritten(standby), POLL).toBeTruthy();
  expect(statSync(getFile(leader)).mode & 0o077).toBe(0);

  // Anybody can read the session's id, but not its password.
  const { stat } = await requestJson(client, 'mz.znode.get', { path: `/mesos/${leading}` });
  const sessionId = (stat as { ephemeralOwner: string }).ephemeralOwner;
  const forged = { sessionId, password: '0'.repeat(32) };
  expect(await requestJson(client, 'mz.session.close', forged)).toHaveProperty('error');

  // The leader is only frozen, and the directory of the master that exits is a copy of its own.
  cluster.signal(leader, 'SIGSTOP');
  copyFileSync(getFile(leader), getFile(standby));
  await cluster.kill(standby);
  await pause(500);
  expect(await listCandidates()).toContain(leading);

  await cluster.kill(leader);
  await expect.poll(listCandidates, POLL).not.toContain(leading);
}, 180_000);
