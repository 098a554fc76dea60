/**
 * Conformance test: runs the cases against a real mesozoo ensemble, and compares each reply with
 * the recording from ZooKeeper 3.9.7.
 *
 * The cases in `differences` differ intentionally, and fail once they no longer do. Our replies to
 * them are in the snapshot (`vitest -u` rewrites it).
 */
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { longTimeout, startCluster, type TestCluster } from '../cluster/harness.ts';
import { rowGroups } from './cases/all.ts';
import { Masks } from './masks.ts';
import { newerAnswers } from './recorded.ts';
import { play } from './row.ts';
import { Speaker } from './speaker.ts';
import { commonSettings, type ServerKind, settingsOf } from './support/zookeeper-server.ts';
import { createFlags } from './wire/records.ts';
import { create, exists, sync } from './wire/requests.ts';

/** ZooKeeper checks quotas against the state before the multi. */
const WHOLE = 'quota checks in a multi see its earlier operations';

/**
 * ZooKeeper returns -5 for an invalid full member list, but -8 for the same line in an incremental
 * change. It ignores incremental changes that accompany a full list.
 */
const READ = 'an invalid member list is always BadArguments';
/** ZooKeeper 3.9 fails to parse the whole multi. */
const PART = 'an invalid operation is reported individually';
/** ZooKeeper 3.9.7 closes the connection, and 3.9.4 deletes the znode. */
const SERVERS = 'a server-internal request is BadArguments';

/** ZooKeeper does not check loopback addresses for duplicates. */
const PLACE = 'member addresses must be unique';

const differences: Readonly<Record<string, string>> = {
  'reconfig: empty strings': READ,
  'reconfig: both incremental and full lists': READ,
  'reconfig: a blank member list': READ,
  'reconfig: only observers': READ,
  'reconfig: joining with a duplicate address': PLACE,
  'multi with unknown flags': PART,
  'deleteContainer by a client': SERVERS,
  'deleteContainer of a non-container': SERVERS,
  'deleteContainer without a body': SERVERS,
  'a hard limit of bytes within a multi, enforced': WHOLE,
};

/** Defines a test for each case of this server profile, run against the first member. */
function playRows(kind: ServerKind, cluster: () => TestCluster): void {
  for (const { group, rows, server = 'permissive' } of rowGroups)
    if (server === kind)
      it.each(rows)(
        `matches ZooKeeper: ${group}: $name`,
        async (row) => {
          const ours = await play(row, cluster().zookeeperAddresses[0]!);
          const theirs = newerAnswers[row.name];
          const reason = differences[row.name];
          if (reason === undefined) expect(ours).toEqual(theirs);
          else {
            expect(ours, reason).not.toEqual(theirs);
            expect(ours).toMatchSnapshot(reason);
          }
        },
        30_000,
      );
}

describe.each(['permissive', 'plain'] as const)('an ensemble with the %s profile', (kind) => {
  let cluster: TestCluster;
  beforeAll(async () => {
    const zooCfg = [...commonSettings, ...settingsOf[kind]].join('\n');
    cluster = await startCluster({ masters: 1, agents: 0, zooCfg });
  }, 60_000);
  afterAll(() => cluster.stop());

  playRows(kind, () => cluster);

  it('a write is visible on other members, and across the NATS and ZooKeeper APIs', async () => {
    const client = await cluster.client();
    const created = await client.request(
      'mz.znode.create',
      JSON.stringify({ path: '/t', data: 'over NATS' }),
      longTimeout,
    );
    expect(created.json<object>()).toMatchObject({ path: '/t' });
    const [row] = rowGroups[0]!.rows;
    for (const address of cluster.zookeeperAddresses) await play(row!, address);
    const speaker = new Speaker('a', cluster.zookeeperAddresses[0]!, new Masks(), []);
    await speaker.ask(create('/null', { data: null }));
    const shown = await client.request(
      'mz.znode.get',
      JSON.stringify({ path: '/null' }),
      longTimeout,
    );
    expect(shown.json<object>()).toMatchObject({ data: '', stat: { dataLength: 0 } });
    await speaker.finish();
    const gone = await client.request('mz.znode.get', JSON.stringify({ path: '/t' }), longTimeout);
    expect(gone.json<object>()).toMatchObject({ error: { code: 'NO_NODE' } });
  });

  it('a session moves between members, and its old connection is closed', async () => {
    const lines: string[] = [];
    const masks = new Masks();
    const [former, next] = cluster.zookeeperAddresses
      .slice(0, 2)
      .map((address, index) => new Speaker(`${index}`, address, masks, lines)) as [
      Speaker,
      Speaker,
    ];
    await former.ask(create('/mine', { flags: createFlags.ephemeral }));
    const { session: sessionId, password, lastZxid: lastZxidSeen } = former;
    await next.connect({ sessionId, password, lastZxidSeen, readOnly: false });
    await former.closes();
    expect(await next.ask(exists('/mine'))).toMatchObject({ stat: { ephemeralOwner: sessionId } });
    await next.finish();
    const look = new Speaker('2', cluster.zookeeperAddresses[2]!, masks, lines);
    await look.ask<unknown>(sync('/'), exists('/mine'));
    expect(lines.at(-1)).toMatch(/exists NoNode -101/);
    await look.finish();
  });
});

describe('a reconfigurable ensemble', () => {
  let cluster: TestCluster;
  beforeAll(async () => {
    const zooCfg = [...commonSettings, ...settingsOf.ensemble].join('\n');
    cluster = await startCluster({ coords: 1, masters: 1, agents: 0, zooCfg });
  }, 60_000);
  afterAll(() => cluster.stop());

  playRows('ensemble', () => cluster);
});
