/**
 * Conformance test: runs the cases against a real mesozoo ensemble, and compares each reply with
 * the recording from ZooKeeper 3.9.7.
 *
 * The cases in `differences` differ intentionally, and fail once they no longer do. Our replies to
 * them are in the snapshot (`vitest -u` rewrites it).
 */
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { longTimeout, startCluster, type TestCluster } from '../cluster/harness.ts';
import { caseGroups } from './cases/all.ts';
import { runCase } from './conformance-case.ts';
import { Masker } from './masker.ts';
import { newerTranscripts } from './recorded.ts';
import { commonSettings, profileSettings, type ServerProfile } from './support/zookeeper-server.ts';
import { TranscriptClient } from './transcript-client.ts';
import { createFlags } from './wire/records.ts';
import { create, exists, sync } from './wire/requests.ts';

/** ZooKeeper checks quotas against the state before the multi. */
const QUOTA_IN_MULTI = 'quota checks in a multi see its earlier operations';

/**
 * ZooKeeper returns -5 for an invalid full member list, but -8 for the same line in an incremental
 * change. It ignores incremental changes that accompany a full list.
 */
const INVALID_MEMBER_LIST = 'an invalid member list is always BadArguments';
/** ZooKeeper 3.9 fails to parse the whole multi. */
const INVALID_OPERATION = 'an invalid operation is reported individually';
/** ZooKeeper 3.9.7 closes the connection, and 3.9.4 deletes the znode. */
const INTERNAL_REQUEST = 'a server-internal request is BadArguments';

/** ZooKeeper does not check loopback addresses for duplicates. */
const DUPLICATE_ADDRESS = 'member addresses must be unique';

const differences: Readonly<Record<string, string>> = {
  'reconfig: empty strings': INVALID_MEMBER_LIST,
  'reconfig: both incremental and full lists': INVALID_MEMBER_LIST,
  'reconfig: a blank member list': INVALID_MEMBER_LIST,
  'reconfig: only observers': INVALID_MEMBER_LIST,
  'reconfig: joining with a duplicate address': DUPLICATE_ADDRESS,
  'multi with unknown flags': INVALID_OPERATION,
  'deleteContainer by a client': INTERNAL_REQUEST,
  'deleteContainer of a non-container': INTERNAL_REQUEST,
  'deleteContainer without a body': INTERNAL_REQUEST,
  'a hard limit of bytes within a multi, enforced': QUOTA_IN_MULTI,
};

/** Defines a test for each case of this server profile, run against the first member. */
function defineCaseTests(kind: ServerProfile, cluster: () => TestCluster): void {
  for (const { group, cases, server = 'permissive' } of caseGroups)
    if (server === kind)
      it.each(cases)(
        `matches ZooKeeper: ${group}: $name`,
        async (testCase) => {
          const actual = await runCase(testCase, cluster().zookeeperAddresses[0]!);
          const recorded = newerTranscripts[testCase.name];
          const reason = differences[testCase.name];
          if (reason === undefined) expect(actual).toEqual(recorded);
          else {
            expect(actual, reason).not.toEqual(recorded);
            expect(actual).toMatchSnapshot(reason);
          }
        },
        30_000,
      );
}

describe.each(['permissive', 'plain'] as const)('an ensemble with the %s profile', (kind) => {
  let cluster: TestCluster;
  beforeAll(async () => {
    const zooCfg = [...commonSettings, ...profileSettings[kind]].join('\n');
    cluster = await startCluster({ masters: 1, agents: 0, zooCfg });
  }, 60_000);
  afterAll(() => cluster.stop());

  defineCaseTests(kind, () => cluster);

  it('a write is visible on other members, and across the NATS and ZooKeeper APIs', async () => {
    const client = await cluster.client();
    const created = await client.request(
      'mz.znode.create',
      JSON.stringify({ path: '/t', data: 'over NATS' }),
      longTimeout,
    );
    expect(created.json<object>()).toMatchObject({ path: '/t' });
    const [testCase] = caseGroups[0]!.cases;
    for (const address of cluster.zookeeperAddresses) await runCase(testCase!, address);
    const writer = new TranscriptClient('a', cluster.zookeeperAddresses[0]!, new Masker(), []);
    await writer.request(create('/null', { data: null }));
    const reply = await client.request(
      'mz.znode.get',
      JSON.stringify({ path: '/null' }),
      longTimeout,
    );
    expect(reply.json<object>()).toMatchObject({ data: '', stat: { dataLength: 0 } });
    await writer.finish();
    const missing = await client.request(
      'mz.znode.get',
      JSON.stringify({ path: '/t' }),
      longTimeout,
    );
    expect(missing.json<object>()).toMatchObject({ error: { code: 'NO_NODE' } });
  });

  it('a session moves between members, and its old connection is closed', async () => {
    const lines: string[] = [];
    const masker = new Masker();
    const [former, next] = cluster.zookeeperAddresses
      .slice(0, 2)
      .map((address, index) => new TranscriptClient(`${index}`, address, masker, lines)) as [
      TranscriptClient,
      TranscriptClient,
    ];
    await former.request(create('/mine', { flags: createFlags.ephemeral }));
    const { session: sessionId, password, lastZxid: lastZxidSeen } = former;
    await next.connect({ sessionId, password, lastZxidSeen, readOnly: false });
    await former.waitForClose();
    expect(await next.request(exists('/mine'))).toMatchObject({
      stat: { ephemeralOwner: sessionId },
    });
    await next.finish();
    const reader = new TranscriptClient('2', cluster.zookeeperAddresses[2]!, masker, lines);
    await reader.request<unknown>(sync('/'), exists('/mine'));
    expect(lines.at(-1)).toMatch(/exists NoNode -101/);
    await reader.finish();
  });
});

describe('a reconfigurable ensemble', () => {
  let cluster: TestCluster;
  beforeAll(async () => {
    const zooCfg = [...commonSettings, ...profileSettings.ensemble].join('\n');
    cluster = await startCluster({ coords: 1, masters: 1, agents: 0, zooCfg });
  }, 60_000);
  afterAll(() => cluster.stop());

  defineCaseTests('ensemble', () => cluster);
});
