/**
 * An observer beside three members, under virtual time: it serves clients, and no write waits for
 * it.
 */
import { describe, expect, it } from 'vitest';
import { decodeQuorumMessage } from '../paxos/model/messages.ts';
import { isPeerMessage } from '../peers/peer-messages.ts';
import {
  type Body,
  type Client,
  Cluster,
  errorCode,
  type Member,
  openSessionAt,
  subjects,
} from '../testing/cluster.ts';
import { describeMembers, reconfigureTo } from '../testing/reconfiguring.ts';

interface Observed {
  readonly cluster: Cluster;
  readonly client: Client;
  readonly observer: Member;
}

/** Members 1 to 3, and member 4 observes. */
function observed(seed = 1): Observed {
  const cluster = new Cluster({ seed, spare: 1 }).ready();
  const client = cluster.client();
  const observer = cluster.member(4);
  observer.process.start();
  reconfigureTo(cluster, client, [1, 2, 3], [4]);
  cluster.until('it takes requests', () => observer.process.actor?.describe().isServing === true);
  return { cluster, client, observer };
}

const create = (client: Client, path: string): string | undefined =>
  errorCode(client.requestWithRetry(subjects.znode('create'), { path, data: '' }));

/** Counts the `accepted` broadcasts and the `fetch` requests of members. */
function hear(client: Client, subject: string): { type: string; from: number }[] {
  const heard: { type: string; from: number }[] = [];
  client.listen(subject, (payload) => {
    if (isPeerMessage(payload)) return;
    const { type, from } = decodeQuorumMessage(payload);
    heard.push({ type, from });
  });
  return heard;
}

describe('an observer', () => {
  it('owns sessions: it reads and writes, and its ephemerals end with the session', () => {
    const { cluster, client, observer } = observed();
    const { sessionId, ownerSubject } = openSessionAt(client, observer);
    const at = (request: string, body: Body) =>
      client.request(`${ownerSubject}.${request}`, { sessionId, ...body });
    expect(at('create', { path: '/mine', ephemeral: true })).toMatchObject({ path: '/mine' });
    expect(create(client, '/others')).toBeUndefined();
    expect(at('exists', { path: '/others', linearizable: true })).toMatchObject({ exists: true });
    const isThere = () => cluster.leader()!.process.actor!.tree().exists('/mine') !== undefined;
    for (let count = 0; count < 10; count++) {
      expect(errorCode(at('ping', {}))).toBeUndefined();
      cluster.run(1000);
    }
    expect(isThere()).toBe(true);
    cluster.until('the session has expired', () => !isThere());
  });

  it('acknowledges no proposal, and need not fetch decisions', () => {
    const { cluster, client } = observed();
    const said = hear(client, subjects.quorumAll());
    const asked = [1, 2, 3].map((id) => hear(client, subjects.quorumMember(cluster.member(id).id)));
    for (let count = 0; count < 30; count++) expect(create(client, `/n${count}`)).toBeUndefined();
    cluster.waitForAgreement();
    expect(said.filter(({ type, from }) => type === 'accepted' && from !== 4)).not.toEqual([]);
    expect([...said, ...asked.flat()].filter(({ from }) => from === 4)).toEqual([]);
  });

  it('does not count towards a majority', () => {
    const { cluster, client } = observed();
    const leader = cluster.leader()!;
    const followers = cluster.members.filter(({ id }) => id !== leader.id && id !== 4);
    for (const { process } of followers) process.crash('process');
    cluster.until('there is no leader', () => cluster.leader() === undefined);
    const pending = client.send(subjects.znode('create'), { path: '/alone' });
    cluster.until('it is answered', () => pending.reply !== undefined);
    expect(errorCode(pending.reply)).toMatch(/TIMEOUT|UNAVAILABLE/);
    expect(cluster.leader()).toBeUndefined();
    for (const { process } of followers) process.start();
    expect(create(client, '/together')).toBeUndefined();
  });

  it('that is down blocks nothing, and catches up when it returns, with or without its disk', () => {
    const { cluster, client, observer } = observed();
    for (const path of ['/kept', '/emptied']) {
      observer.process.crash('host');
      if (path === '/emptied') observer.disk.wipe();
      expect(create(client, path)).toBeUndefined();
      observer.process.start();
      cluster.until('it is back', () => observer.process.actor?.describe().isServing === true);
      cluster.waitForAgreement();
      expect(observer.process.actor!.tree().exists(path)).toBeDefined();
      expect(observer.process.actor!.describe().role).toBe('observing');
    }
  });

  it('that is cut off takes no requests, and does not confirm pings', () => {
    const { cluster, client, observer } = observed();
    const { sessionId, ownerSubject } = openSessionAt(client, observer);
    const ping = () => errorCode(client.request(`${ownerSubject}.ping`, { sessionId }));
    expect(ping()).toBeUndefined();
    const { server } = cluster.world;
    for (const id of [1, 2, 3]) {
      server.block(`coord${id}`, 'coord4');
      server.block('coord4', `coord${id}`);
    }
    const isServing = () => observer.process.actor!.describe().isServing;
    cluster.until('it is withdrawn', () => !isServing());
    expect(ping()).toBe('UNAVAILABLE');
    expect(observer.process.actor!.isReady()).toBe(false);
    expect(create(client, '/without')).toBeUndefined();
    server.healPartitions();
    cluster.until('it takes requests again', isServing);
    cluster.waitForAgreement();
    expect(observer.process.actor!.tree().exists('/without')).toBeDefined();
  });

  it('can be added while it is not running', () => {
    const cluster = new Cluster().ready();
    const client = cluster.client();
    reconfigureTo(cluster, client, [1, 2, 3], [9]);
    expect(create(client, '/without')).toBeUndefined();
  });
});

describe('the leader', () => {
  it.each([1, 2, 3, 4, 5])('may become an observer, and a member again, seed %i', (seed) => {
    const { cluster, client } = observed(seed);
    const leader = cluster.leader()!;
    const others = [1, 2, 3].filter((id) => id !== leader.id);
    reconfigureTo(cluster, client, [...others, 4], [leader.id]);
    expect(create(client, '/one')).toBeUndefined();
    expect(cluster.leader()).not.toBe(leader);
    cluster.waitForAgreement();
    expect(leader.process.actor!.describe()).toMatchObject({ role: 'observing' });
    // Two of the three are needed, and the former observer is one of them.
    const away = cluster.member(others.find((id) => id !== cluster.leader()?.id)!);
    away.process.crash('host');
    expect(create(client, '/two')).toBeUndefined();
    reconfigureTo(cluster, client, [1, 2, 3, 4]);
    const another = cluster.members.find(
      ({ id, process }) => process.isRunning && id !== leader.id && id !== cluster.leader()?.id,
    )!;
    away.process.start();
    cluster.until('it is back', () => away.process.actor?.describe().isServing === true);
    another.process.crash('host');
    expect(create(client, '/three')).toBeUndefined();
    expect(describeMembers(cluster)).toBe('1,2,3,4');
    another.process.start();
    cluster.waitForAgreement();
  });
});
