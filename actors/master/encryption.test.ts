/** The encryption of variables that were stored in the clear by a release up to 1.4. */

import { expect, onTestFinished, test, vi } from 'vitest';
import type { ScheduleView } from '#protocol/tasks/cron-api.ts';
import { treePaths } from '#protocol/znodes/paths.ts';
import { MemoryHistory } from '../framework/tasks/history/memory-store.ts';
import { RecordCipher } from '../shared/auth/record-cipher.ts';
import { SmallCluster } from './testing/small-cluster.ts';

const ENCRYPTED_MARK = ',"isEncrypted":true';
const env = { TOKEN: 'CANARY' };
const uris = ['https://ada:CANARY@example.org/a'];
const fields = { command: 'true', env, uris };
const shown = { env, uris: ['https://ada:***@example.org/a'] };

test('the first leader of this release encrypts all', () => {
  const cluster = new SmallCluster();
  const earlierRelease = [
    vi.spyOn(RecordCipher.prototype, 'encrypt').mockImplementation((record) => record),
    vi.spyOn(RecordCipher.prototype, 'keyDigest').mockImplementation((digest) => digest),
  ];
  const upgrade = () => {
    for (const spy of earlierRelease) spy.mockRestore();
  };
  onTestFinished(upgrade);
  const start = (id: string) => {
    const history = new MemoryHistory((run) => cluster.world.clock.after(1, run));
    return { ...cluster.master(id, { history, retention: { count: 1 } }), history };
  };
  const first = start('m1');
  cluster.lead(first);
  const second = start('m2');
  const agent = cluster.agent('a1', first);
  const launched: string[] = [];
  agent.onLaunch = ({ attemptId, info }) => {
    launched.push(JSON.stringify(info));
    agent.run(attemptId);
    if (info.name !== 'web') agent.finish(attemptId);
  };
  const keyed = { ...fields, name: 'archived', idempotencyKey: 'key' };
  const archived = cluster.submit(keyed);
  cluster.run(1_000);
  const ended = cluster.submit({ ...fields, name: 'ended', sealedEnv: { KEPT: '1' } });
  const held = cluster.submit({ ...fields, name: 'held', held: true });
  cluster.ask('cron.add', { schedule: '0 0 1 1 *', task: { ...fields, name: 'yearly' } });
  for (const TOKEN of ['CANARY before', 'CANARY'])
    cluster.ask('service.apply', { ...fields, name: 'web', env: { TOKEN } });
  cluster.run(10_000);
  const listLeaks = () => [
    ...[...cluster.coord.nodes]
      .filter(([, { data = [] }]) => Buffer.from(data).includes('CANARY'))
      .map(([path]) => path.split('/')[2]),
    ...(JSON.stringify(second.history.get(archived)).includes('CANARY') ? ['history'] : []),
  ];
  expect(new Set(listLeaks())).toEqual(
    new Set(['tasks', 'cron', 'services', 'service-versions', 'history']),
  );

  const failOver = (from: typeof first, to: typeof first) => {
    from.kill();
    cluster.expireSessions(from);
    cluster.lead(to);
    cluster.follow(to);
  };
  first.kill();
  upgrade();
  // Release 1.4 has not marked the history as encrypted.
  for (const [path, { data = [] }] of cluster.coord.nodes) {
    const text = Buffer.from(data).toString();
    if (text.includes(ENCRYPTED_MARK))
      cluster.coord.write('set', { path, data: text.replace(ENCRYPTED_MARK, '') });
  }
  cluster.coord.write('set', { path: treePaths.root, data: '1.4' });
  failOver(first, second);
  cluster.run(30_000);
  expect(listLeaks()).toEqual([]);

  const third = start('m3');
  cluster.run(10_000);
  failOver(second, third);
  cluster.run(2_000);
  for (const id of [archived, ended, held]) expect(cluster.get(id).request).toMatchObject(shown);
  const schedule = cluster.ask('cron.get', { name: 'yearly' }) as unknown as ScheduleView;
  expect(schedule.task).toMatchObject(shown);
  expect(cluster.submit(keyed)).toBe(archived);
  expect(cluster.refusal('task.submit', { ...keyed, env: {} }).code).toBe('IDEMPOTENCY_CONFLICT');
  launched.length = 0;
  cluster.ask('task.release', { taskId: held });
  cluster.ask('task.retry', { taskId: ended });
  cluster.run(2_000);
  const reruns = launched.filter((info) => /"name":"(held|ended)"/.test(info));
  expect(reruns).toHaveLength(2);
  for (const info of reruns) expect(info).toMatch(/(?=.*"value":"CANARY")(?=.*ada:CANARY@)/);
  expect(reruns.join()).toContain('"sealed"');
  expect(listLeaks()).toEqual([]);
  expect(cluster.crashes).toEqual([]);
});
