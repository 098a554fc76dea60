/** Anybody may depend on a service, but that gives no power over its end. */
import { expect, test } from 'vitest';
import { MultiUserCluster, request } from './multi-user-cluster.ts';

test("another user's dependent does not keep a stopped service running", () => {
  const users = new MultiUserCluster();
  const update = { minReadySeconds: 0 };
  const shutdown = { delaySeconds: 3600 };
  users.do('ada', 'service.apply', request({ name: 'db', update }));
  users.do('eve', 'service.apply', request({ name: 'slow', dependsOn: ['db'], update, shutdown }));
  users.cluster.run(8_000);
  const listStates = () =>
    users.do('ada', 'service.list').services.map(({ state }: { state: string }) => state);
  expect(listStates()).toEqual(['healthy', 'healthy']);
  users.do('eve', 'service.stop', { name: 'slow' });
  users.do('ada', 'service.stop', { name: 'db' });
  users.cluster.run(5_000);
  expect(listStates()).toEqual(['stopped', 'stopping']);
});
