/** Reconfiguration of a whole quorum under virtual time, while clients write and members crash. */
import { describe, expect, it } from 'vitest';
import type { DiskId, MemberId } from '#protocol/core/ids.ts';
import { CONFIG_PATH } from '#protocol/znodes/paths.ts';
import { encodeQuorumMessage } from '../paxos/model/messages.ts';
import type { ReconfigRequest } from '../peers/peer-messages.ts';
import { type Client, Cluster, errorCode, subjects } from '../testing/cluster.ts';
import {
  allLines,
  describeMembers,
  reconfigureTo,
  requestReconfig,
  SUPER,
  serverLine,
} from '../testing/reconfiguring.ts';

function write(client: Client, path: string): void {
  const reply = client.requestWithRetry(subjects.znode('create'), { path, data: '' });
  if (reply.error !== undefined) expect(errorCode(reply)).toBe('NODE_EXISTS');
}

describe('a quorum', () => {
  it('ignores a late duplicate of a reconfig request', () => {
    const cluster = new Cluster({ seed: 1, spare: 1 }).ready();
    const client = cluster.client();
    const addObserver = () => {
      requestReconfig(cluster, client, 'same', { joining: serverLine(4, 'observer') });
      cluster.run(1000);
    };
    addObserver();
    expect(describeMembers(cluster)).toBe('1,2,3 4');
    reconfigureTo(cluster, client, [1, 2, 3]);
    addObserver();
    expect(describeMembers(cluster)).toBe('1,2,3');
  });

  it('lets a reconfig request wait for the admission of a disk, also after an earlier request', () => {
    const cluster = new Cluster({ seed: 1, spare: 1 }).ready();
    const client = cluster.client();
    reconfigureTo(cluster, client, [1, 2, 3], [4]);
    cluster.run(500);
    const leader = cluster.leader()!.id;
    const from = (leader === 3 ? 2 : 3) as MemberId;
    const admission = { type: 'admissionRequest', from, disk: 'another' as DiskId } as const;
    client.send(subjects.quorumMember(leader), encodeQuorumMessage(admission));
    requestReconfig(cluster, client, 'second', { leaving: '4' });
    cluster.run(2000);
    expect(describeMembers(cluster)).toBe('1,2,3');
  });

  it('compares the version of a reconfig with that of one that has changed no server', () => {
    for (let gapUs = 0; gapUs <= 5000; gapUs += 250) {
      const cluster = new Cluster({ seed: 1, spare: 1 }).ready();
      const client = cluster.client();
      reconfigureTo(cluster, client, [1], [4]);
      cluster.run(2000);
      const version = cluster.leader()!.process.actor!.tree().get(CONFIG_PATH, SUPER).stat.mzxid;
      requestReconfig(cluster, client, 'same servers', { joining: serverLine(4, 'observer') });
      cluster.run(gapUs / 1000);
      requestReconfig(cluster, client, 'outdated', { leaving: '4', version });
      cluster.run(1000);
      expect(describeMembers(cluster), `after ${gapUs} µs`).toBe('1 4');
    }
  });

  it.each([1, 2, 3, 4, 5, 6, 7, 8])(
    'changes its members without losing a write, seed %i',
    (seed) => {
      const cluster = new Cluster({ seed, spare: 2 }).ready();
      const client = cluster.client();
      const { random } = cluster.world;
      for (const { process, bootstrap } of cluster.members) if (!bootstrap) process.start();
      cluster.run(1000);
      const written: string[] = [];
      const hasObservers = seed % 2 === 0;
      for (let step = 0; step < 6; step++) {
        const [first, second, ...rest] = random.shuffle([1, 2, 3, 4, 5]);
        const members = [first!, second!, ...rest.filter(() => random.chance(0.4))].sort();
        const others = hasObservers ? [1, 2, 3, 4, 5].filter((id) => !members.includes(id)) : [];
        const observers = others.filter(() => random.chance(0.7));
        const path = `/step-${step}`;
        const newMembers = allLines(members, observers);
        requestReconfig(cluster, client, `first-${step}`, { newMembers });
        cluster.run(random.between(1, 40));
        const victim = random.pick(cluster.members);
        victim.process.crash(random.chance(0.5) ? 'process' : 'host');
        // A quorum of two needs both members, so restart this one before the next request.
        client.send(subjects.znode('create'), { path, data: '' });
        cluster.run(random.between(100, 1500));
        victim.process.start();
        write(client, path);
        written.push(path);
        reconfigureTo(cluster, client, members, observers);
      }
      cluster.waitForAgreement();
      for (const { process } of cluster.members) {
        const state = process.actor!.tree();
        for (const path of written) expect(state.exists(path), path).toBeDefined();
      }
      const { data, stat } = cluster.members[0]!.process.actor!.tree().get(CONFIG_PATH, SUPER);
      expect(Buffer.from(data).toString()).toContain(`version=${stat.mzxid.toString(16)}`);
    },
  );
});

describe('the leader rejects', () => {
  const FAR = 'server.999=0.0.0.0:1234:2345:observer;3456';
  function refusals(wanted: Partial<ReconfigRequest>): string[] {
    const cluster = new Cluster({ seed: 1 }).ready();
    const client = cluster.client();
    const before = describeMembers(cluster);
    const caller = cluster.leader()!.id === 1 ? 2 : 1;
    const codes: string[] = [];
    client.listen(subjects.quorumMember(caller as MemberId), (payload) => {
      const text = Buffer.from(payload).toString('latin1');
      for (const code of ['NO_AUTH', 'BAD_VERSION', 'NEW_CONFIG_NO_QUORUM', 'BAD_REQUEST'])
        if (text.includes(code)) codes.push(code);
    });
    cluster.run(500);
    requestReconfig(cluster, client, 'r', wanted);
    cluster.until('it is refused', () => codes.length > 0);
    expect(describeMembers(cluster)).toBe(before);
    return codes;
  }

  it.each<[string, string, Partial<ReconfigRequest>]>([
    ['a client without write permission', 'NO_AUTH', { leaving: '3', identities: [] }],
    [
      'a client without permission, even with an invalid id',
      'NO_AUTH',
      { joining: FAR, identities: [] },
    ],
    ['a number that no member has', 'BAD_REQUEST', { joining: FAR }],
    ['another version', 'BAD_VERSION', { leaving: '3', version: 99 }],
    ['a member that is not there', 'NEW_CONFIG_NO_QUORUM', { joining: serverLine(4) }],
    ['a change that leaves no server', 'BAD_REQUEST', { leaving: '1,2,3' }],
    ['a change that leaves no voter', 'BAD_REQUEST', { newMembers: allLines([], [1, 2, 3]) }],
  ])('%s', (_, code, wanted) => {
    expect(refusals(wanted)).toEqual([code]);
  });
});
