/** Sends the same random calls to a real etcd and to two adapters, and compares every reply. */
import { mkdtempSync } from 'node:fs';
import { join } from 'node:path';
import * as fc from 'fast-check';
import { expect, onTestFinished } from 'vitest';
import { ALL_KEYS, connectEtcd, type EtcdClient, type WatchEvent } from './etcd-client.ts';
import type { Fixture } from './fixture.ts';
import { startEtcd } from './programs.ts';

const toBytes = (text: string) => Buffer.from(text, 'latin1');
const names = ['/a', '/a\0', '/a/1', '/a/2', '/a0', '/b/\xc3\xa9', '/b/\xff', '/b/z', 'z'];
const key = fc.oneof(
  { weight: 50, arbitrary: fc.constantFrom(...names) },
  { weight: 1, arbitrary: fc.constant('') },
);
const rangeEnd = fc.constantFrom('', '\0', '\0', '/a0', '/b0', '/');
/** Distance from the current revision. */
const offset = fc.integer({ min: -12, max: 2 });
const action = fc.constantFrom('put', 'put', 'put', 'delete', 'range', 'none');
const transaction = fc.record({
  kind: fc.constant('txn'),
  key,
  target: fc.constantFrom('Mod', 'Mod', 'Version'),
  expected: fc.constantFrom('current', 'current', 'current', 'absent', 'other'),
  success: action,
  failure: action,
  lease: fc.option(fc.nat(5), { freq: 2 }),
  valueBytes: fc.oneof(
    { weight: 60, arbitrary: fc.nat(40) },
    { weight: 1, arbitrary: fc.constantFrom(786_432, 786_433, 1_048_779, 1_570_000, 1_572_864) },
  ),
});
const range = fc.record({
  kind: fc.constant('range'),
  key,
  rangeEnd,
  offset: fc.option(offset, { freq: 3 }),
  limit: fc.integer({ min: -1, max: 4 }),
  only: fc.constantFrom('', '', 'keys_only', 'count_only'),
});
const step = fc.oneof(
  { weight: 20, arbitrary: transaction },
  { weight: 12, arbitrary: range },
  { weight: 2, arbitrary: fc.record({ kind: fc.constant('compact'), offset }) },
  {
    weight: 1,
    arbitrary: fc.record({ kind: fc.constant('grant'), ttl: fc.constantFrom(9e3, 1e10) }),
  },
  {
    weight: 1,
    arbitrary: fc.record({
      kind: fc.constant('watch'),
      key: fc.constantFrom('/a', '/a/1'),
      rangeEnd: fc.constantFrom('', '\0', '/a0'),
      offset: fc.integer({ min: -12, max: 0 }),
      prev_kv: fc.boolean(),
    }),
  },
);

/** A server, and the ids of its leases in the order of their grants. */
interface Side {
  readonly client: EtcdClient;
  readonly leases: string[];
}

/** Drops what identifies a server, and replaces lease ids by their positions. */
function normalize(value: unknown, leases: readonly string[], name = ''): unknown {
  if (name === 'lease' || name === 'ID') return value === '0' ? 'none' : leases.indexOf(`${value}`);
  if (Buffer.isBuffer(value)) return value.toString('latin1');
  if (typeof value !== 'object' || value === null) return value;
  return Object.fromEntries(
    Object.entries(value)
      .filter(([field]) => !['cluster_id', 'member_id', 'raft_term'].includes(field))
      .map(([field, each]) => [field, normalize(each, leases, field)]),
  );
}

export async function compareWithEtcd(fixture: Fixture, seed: number, stepCount: number) {
  const [address] = await startEtcd(mkdtempSync(join(fixture.getCluster().directory, 'etcd-')), 1);
  const etcd: Side = { client: connectEtcd(address!, String), leases: [] };
  onTestFinished(etcd.client.close);
  const open = (name: string) => fixture.openAdapter(`seed${seed}`, name, { longs: String });
  const adapters = [await open('a'), await open('b')];
  const leases: string[] = [];
  const errors = new Set<string>();

  async function compare(client: EtcdClient, what: string, run: (side: Side) => Promise<unknown>) {
    const [theirs, ours] = await Promise.all(
      [etcd, { client, leases }].map((side) =>
        run(side).then(
          (reply) => normalize(reply, side.leases),
          (error) => {
            errors.add(error.details);
            return { code: error.code, details: error.details };
          },
        ),
      ),
    );
    expect(ours, what).toEqual(theirs);
  }
  const grant = (TTL: number) => async (side: Side) => {
    const reply = await side.client.call('Lease.LeaseGrant', { TTL });
    side.leases.push(`${reply.ID}`);
    return reply;
  };
  const readRevision = async () =>
    Number((await etcd.client.call('KV.Range', { key: toBytes('-') })).header.revision);

  const steps = await fc.sample(fc.noBias(fc.tuple(fc.nat(1), step)), { seed, numRuns: stepCount });
  for (const [index, [adapter, each]] of steps.entries()) {
    const check = (run: (side: Side) => Promise<unknown>) =>
      compare(adapters[adapter]!, `step ${index}: ${JSON.stringify(each)}`, run);
    const revision =
      'offset' in each && each.offset !== null ? (await readRevision()) + each.offset : 0;
    if (each.kind === 'grant') await check(grant(each.ttl));
    else if (each.kind === 'compact')
      await check(({ client }) => client.call('KV.Compact', { revision }));
    else if (each.kind === 'txn') {
      const key = toBytes(each.key);
      const [current] = each.key === '' ? [] : (await etcd.client.call('KV.Range', { key })).kvs;
      const field = each.target === 'Mod' ? 'mod_revision' : 'version';
      const expected = { current: current?.[field as 'mod_revision'], absent: 0, other: 2 };
      const comparison = { key, target: each.target, [field]: expected[each.expected] ?? 0 };
      await check(({ client, leases }) => {
        const lease = each.lease === null ? 0 : (leases[each.lease] ?? 999_999_999);
        const value = Buffer.alloc(each.valueBytes, `${index}\n\xff`, 'latin1');
        const branches = {
          put: [{ request_put: { key, value, lease } }],
          delete: [{ request_delete_range: { key } }],
          range: [{ request_range: { key } }],
          none: [],
        };
        // As from the API server, a request has at most one large value.
        const failure = each.valueBytes > 40 ? [] : branches[each.failure];
        return client.call('KV.Txn', {
          compare: [comparison],
          success: branches[each.success],
          failure,
        });
      });
    } else {
      // Go's client omits an empty field (docs/findings/etcd-empty-range-end-reads-later-keys.sh).
      const range_end = each.rangeEnd === '' ? undefined : toBytes(each.rangeEnd);
      const keys = { key: toBytes(each.key), range_end };
      if (each.kind === 'watch') {
        // The watch ends at this write.
        const last = await etcd.client.get(each.key);
        await check(({ client }) => client.put(each.key, '', last?.mod_revision));
        const [start_revision, end] = [Math.max(1, revision), await readRevision()];
        await check(async ({ client }) => {
          const request = { ...keys, prev_kv: each.prev_kv, start_revision };
          const { events, compactedAt } = await client.readHistory(request, end);
          // Before 3.4.34, etcd loses a deletion at the compacted revision.
          const isLost = ({ type, kv }: WatchEvent) =>
            type === 'Delete' && Number(kv.mod_revision) === start_revision;
          return { events: events.filter((event) => !isLost(event)), compactedAt };
        });
      } else
        await check(({ client }) =>
          client.call('KV.Range', { ...keys, revision, limit: each.limit, [each.only]: true }),
        );
    }
  }

  const first = adapters[0]!;
  await compare(first, 'too large', ({ client }) => client.put('/large', Buffer.alloc(1_572_864)));
  // One lease expires with keys, of which one has left it, and another without any.
  await compare(first, 'a short lease', grant(1));
  await compare(first, 'a lease for keys', grant(10));
  for (const name of ['/leased/b', '/leased/a', '/leased/kept'])
    await compare(first, name, ({ client, leases }) =>
      client.put(name, '', 0, leases.at(-1) as never),
    );
  const lastRevision = await readRevision();
  await compare(first, 'leaving', ({ client }) => client.put('/leased/kept', '', lastRevision));
  for (const client of [etcd.client, first])
    await expect.poll(() => client.get('/leased/a')).toBeUndefined();
  const upTo = await readRevision();
  await compare(first, 'compaction', ({ client }) =>
    client.call('KV.Compact', { revision: upTo - 1 }),
  );
  for (const client of [...adapters, await open('new')]) {
    await compare(client, 'all keys', (side) => side.client.call('KV.Range', ALL_KEYS));
    await compare(client, 'expiry', ({ client }) =>
      client.readHistory({ ...ALL_KEYS, start_revision: upTo, prev_kv: true }, upTo),
    );
  }
  expect([...errors].sort()).toEqual([
    'etcdserver: key is not provided',
    'etcdserver: mvcc: required revision has been compacted',
    'etcdserver: mvcc: required revision is a future revision',
    'etcdserver: request is too large',
    'etcdserver: requested lease not found',
    'etcdserver: too large lease TTL',
  ]);
}
