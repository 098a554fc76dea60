/** Membership changes over NATS follow the rules and the reply of ZooKeeper's `reconfig`. */
import { describe, expect, it } from 'vitest';
import { digestId } from '#actors/client/system-acl.ts';
import { simulatedGateway } from '#simulation/nodes/coord.ts';
import { type Client, Cluster, errorCode, errorMessage, subjects } from '../../testing/cluster.ts';
import { allLines, serverLine } from '../../testing/reconfiguring.ts';
import { developmentDefaults } from '../zookeeper/config/settings.ts';
import { reconfigRules } from '../zookeeper/wire/reconfig.ts';

/** All members need addresses, or the config znode lists none. */
const everybody = { newMembers: allLines([1, 2, 3, 4], []) };
const CONFIG = '/zookeeper/config';

function running(): { cluster: Cluster; client: Client } {
  const cluster = new Cluster({ spare: 1 }).ready();
  cluster.member(4).process.start();
  cluster.run(1000);
  return { cluster, client: cluster.client() };
}

describe('the reconfig request', () => {
  it('adds one member, removes another, and replies with the configuration', () => {
    const { cluster, client } = running();
    const joined = client.requestWithRetry(subjects.znode('reconfig'), everybody);
    expect(String(joined.data)).toContain('server.4=');
    expect(String(joined.data).match(/^server\./gm)).toHaveLength(4);
    const { mzxid } = joined.stat as { mzxid: number };
    const left = client.requestWithRetry(subjects.znode('reconfig'), {
      leaving: '1',
      version: mzxid,
    });
    expect(String(left.data)).not.toContain('server.1=');
    const shown = client.requestWithRetry(subjects.znode('get'), { path: CONFIG });
    expect(shown).toMatchObject({ data: left.data, stat: left.stat as object });
    cluster.waitForAgreement();
  });

  it('publishes client addresses if all are written', () => {
    const cluster = new Cluster({ hasGateway: true }).ready();
    cluster.run(1000);
    const client = cluster.client();
    const send = (change: Record<string, unknown>) =>
      client.requestWithRetry(subjects.znode('reconfig'), change).data;
    const line = (id: number) => `server.${id}=h${id}:2888:3888;h${id}:${simulatedGateway.port}`;
    const shown = ['', `${line(1)},${line(2)}`, `guessed.${line(3)}`].map((joining) =>
      send({ joining }),
    );
    shown.push(send({ newMembers: shown.at(-1) }));
    // A guess does not replace a written address.
    shown.push(send({ joining: line(3) }), send({ joining: `guessed.${line(3)}` }));
    expect(shown.map((data) => data!.toString().split(';').length - 1)).toEqual([0, 0, 0, 0, 3, 3]);
  });

  it('without changes only increments the version, as in ZooKeeper', () => {
    const { client } = running();
    const before = client.requestWithRetry(subjects.znode('reconfig'), everybody);
    const after = client.requestWithRetry(subjects.znode('reconfig'), {});
    const servers = ({ data }: typeof before) => String(data).replace(/version=.*/, '');
    expect(servers(after)).toBe(servers(before));
    expect(after.stat).toMatchObject({ version: -1, aversion: -1 });
    const version = (reply: typeof before) => (reply.stat as { mzxid: number }).mzxid;
    expect(version(after)).toBeGreaterThan(version(before));
  });

  it('is accepted in a session, after the earlier writes', () => {
    const { client } = running();
    const session = client.requestWithRetry(subjects.session('open'), {});
    const at = (name: string) => `${String(session.ownerSubject)}.${name}`;
    const { sessionId } = session;
    client.requestWithRetry(at('create'), { sessionId, path: '/before' });
    const reply = client.requestWithRetry(at('reconfig'), { sessionId, ...everybody });
    expect(String(reply.data)).toContain('server.4=');
  });

  it.each([
    [
      'steps beside all members',
      { ...everybody, leaving: '1' },
      'BAD_REQUEST',
      /either joining and leaving servers or the full list/,
    ],
    ['what is no server', { joining: 'server.4' }, 'BAD_REQUEST', /server\.N=/],
    ['what is no number', { leaving: 'x' }, 'MARSHALLING_ERROR', /is not a server id/],
    ['nobody left', { leaving: '1,2,3' }, 'BAD_REQUEST', /at least one voting member/],
    [
      'one who does not run',
      { joining: serverLine(5) },
      'NEW_CONFIG_NO_QUORUM',
      /5 is not running/,
    ],
    ['another version', { leaving: '1', version: 7 }, 'BAD_VERSION', /has version/],
    ['a number in place of text', { leaving: 3 }, 'BAD_REQUEST', /"leaving"/],
    ['an unknown field', { removing: '3' }, 'UNKNOWN_FIELD', /"removing"/],
  ])('is rejected for %s, and changes nothing', (_what, body, code, message) => {
    const { client } = running();
    const before = client.requestWithRetry(subjects.znode('get'), { path: CONFIG });
    const reply = client.requestWithRetry(subjects.znode('reconfig'), body);
    expect(errorCode(reply)).toBe(code);
    expect(errorMessage(reply)).toMatch(message);
    expect(client.requestWithRetry(subjects.znode('get'), { path: CONFIG }).stat).toEqual(
      before.stat,
    );
  });
});

describe('the gateway’s settings apply to NATS', () => {
  const superDigest = digestId('super:secret');
  const settings = { ...developmentDefaults, reconfigByAnyone: false, superDigest };
  const ann = { scheme: 'digest', id: digestId('ann:secret') };
  const root = { scheme: 'digest', id: superDigest };

  it('including who may reconfigure', () => {
    const { effectiveIdentities, isEnabled } = reconfigRules(settings);
    expect(isEnabled).toBe(true);
    expect(effectiveIdentities([ann])).toEqual([ann]);
    expect(effectiveIdentities([root])).toContainEqual({ scheme: 'super', id: '' });
    expect(reconfigRules(developmentDefaults).effectiveIdentities([])).toContainEqual({
      scheme: 'super',
      id: '',
    });
    expect(reconfigRules({ ...settings, reconfigEnabled: false }).isEnabled).toBe(false);
  });
});
