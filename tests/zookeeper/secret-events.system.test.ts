/**
 * Watches must not reveal changes to, or the deletion of, a znode that the client may not read
 * (CVE-2024-23944). Covers both the ZooKeeper and the NATS API.
 */
import { createHash } from 'node:crypto';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { longTimeout, startCluster, type TestCluster } from '../cluster/harness.ts';
import { Masker } from './masker.ts';
import { TranscriptClient } from './transcript-client.ts';
import { multi } from './wire/multi.ts';
import { permissions } from './wire/records.ts';
import { addWatch, auth, create, exists, remove, setData, watchModes } from './wire/requests.ts';

let cluster: TestCluster;
beforeAll(async () => {
  cluster = await startCluster({ masters: 1, agents: 0 });
}, 60_000);
afterAll(() => cluster.stop());

const annDigest = createHash('sha1').update('ann:secret').digest('base64');
const acl = [{ perms: permissions.all, scheme: 'digest', id: `ann:${annDigest}` }];
const changes = [
  create('/secret', { acl }),
  setData('/secret', 'x'),
  create('/secret/child'),
  remove('/secret/child'),
  remove('/secret'),
  // The znode is gone again before any event can be sent.
  multi(create('/secret', { acl }), setData('/secret', 'x'), remove('/secret')),
];

it('watch events go only to clients that may read the znode', async () => {
  const lines: string[] = [];
  const address = cluster.zookeeperAddresses[0]!;
  const createClient = (name: string) => new TranscriptClient(name, address, new Masker(), lines);
  const [ann, bob] = [createClient('ann'), createClient('bob')];
  const client = await cluster.client();
  const events: string[] = [];
  client.subscribe('_INBOX.secret', {
    callback: (_, message) => events.push(message.json<{ event: string }>().event),
  });
  const natsRequest = async (subject: string, body: object) =>
    (await client.request(subject, JSON.stringify(body), longTimeout)).json<
      Record<string, string>
    >();
  const { sessionId, ownerSubject } = await natsRequest('mz.session.open', {
    eventsTo: '_INBOX.secret',
  });
  const setNatsWatch = async () => {
    // The read must be linearizable, or the previous change could consume the watch.
    const existsRequest = { sessionId, path: '/secret', watch: true, linearizable: true };
    const reply = await natsRequest(`${ownerSubject}.exists`, existsRequest);
    // While the protected znode exists, the read is denied and sets no watch.
    expect(reply).toMatchObject(
      'error' in reply ? { error: { code: 'NO_AUTH' } } : { exists: false },
    );
  };

  await ann.connect();
  await ann.request(auth('digest', 'ann:secret'));
  await ann.request(addWatch('/secret', watchModes.persistentRecursive));
  await bob.request<unknown>(
    exists('/secret', true),
    addWatch('/', watchModes.persistentRecursive),
  );
  await bob.request(addWatch('/secret', watchModes.persistent));
  for (const change of changes) {
    await setNatsWatch();
    await ann.request<unknown>(change);
  }
  await setNatsWatch();
  await ann.request<unknown>(create('/secret'), remove('/secret'));
  await expect.poll(() => events, { timeout: 10_000 }).not.toEqual([]);
  await bob.finish();
  await ann.finish();

  const listEvents = (name: string) =>
    lines.filter((line) => line.startsWith(`${name} < event`)).map((line) => line.split(' ', 5)[3]);
  const open = ['NodeCreated', 'NodeDeleted'];
  const all = ['NodeCreated', 'NodeDataChanged', ...open, 'NodeDeleted'];
  expect(listEvents('ann')).toEqual([
    ...all,
    'NodeCreated',
    'NodeDataChanged',
    'NodeDeleted',
    ...open,
  ]);
  // Bob sees the child and the last znode named /secret, which both have an open ACL.
  expect(listEvents('bob')).toEqual([...open, ...open]);
  expect(events).toEqual(['created']);
}, 60_000);
