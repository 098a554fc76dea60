import { describe, expect, it } from 'vitest';
import { LATEST_CLUSTER_VERSION } from '#protocol/core/cluster-version.ts';
import { limits } from '#protocol/core/limits.ts';
import { defaultTiming } from '../config/timing.ts';
import {
  type Body,
  type Client,
  Cluster,
  errorCode,
  listFiles,
  openSessionAt,
  subjects,
} from '../testing/cluster.ts';

describe('three members', () => {
  it('elect a leader, create the system znodes, and serve writes and reads', () => {
    const cluster = new Cluster().ready();
    const client = cluster.client();
    const created = client.request(subjects.znode('create'), { path: '/a', data: 'one' });
    expect(created).toMatchObject({ path: '/a', stat: { version: 0, dataLength: 3 } });
    expect(client.request(subjects.znode('set'), { path: '/a', data: 'two' })).toMatchObject({
      stat: { version: 1 },
    });
    cluster.waitForAgreement();
    expect(client.request(subjects.znode('get'), { path: '/a' })).toMatchObject({
      data: 'two',
      stat: { version: 1 },
    });
    expect(client.request(subjects.znode('exists'), { path: '/mesozoo/tasks/ff' })).toMatchObject({
      exists: true,
    });
    const digests = new Set(cluster.running().map(({ digest }) => digest));
    expect(digests.size).toBe(1);
  });

  it('start finalized', () => {
    const cluster = new Cluster().ready();
    cluster.run(1000);
    const client = cluster.client();
    expect(client.request(subjects.znode('get'), { path: '/mesozoo' }).data).toBe(
      LATEST_CLUSTER_VERSION,
    );
  });

  it('elect another leader when theirs is killed, and keep all writes', () => {
    const cluster = new Cluster().ready();
    const client = cluster.client();
    client.request(subjects.znode('create'), { path: '/kept', data: 'x' });
    const former = cluster.leader()!;
    former.process.crash('host');
    const answer = client.requestWithRetry(subjects.znode('create'), { path: '/later', data: 'y' });
    expect(errorCode(answer)).toBeUndefined();
    expect(cluster.leader()?.id).not.toBe(former.id);
    former.process.start();
    cluster.until('it is back', () => former.process.actor?.describe().isServing === true);
    cluster.waitForAgreement();
    expect(former.process.actor!.tree().exists('/kept')).toBeDefined();
    expect(former.process.actor!.tree().exists('/later')).toBeDefined();
  });
});

describe('empty containers and expired TTL nodes', () => {
  it('are removed on all members, and other nodes remain', () => {
    const cluster = new Cluster({ timing: { containerCheckIntervalMs: 500 } }).ready();
    const client = cluster.client();
    const write = (name: 'create' | 'delete', body: Body) =>
      expect(errorCode(client.request(subjects.znode(name), body))).toBeUndefined();
    write('create', { path: '/locks', container: true });
    write('create', { path: '/unused', container: true });
    write('create', { path: '/short', ttlMs: 1 });
    write('create', { path: '/long', ttlMs: 100_000_000 });
    write('create', { path: '/locks/one' });
    write('delete', { path: '/locks/one' });
    const has = (path: string) =>
      cluster.members.map(({ process }) => process.actor!.tree().exists(path) !== undefined);
    cluster.until('they are gone', () => ![...has('/locks'), ...has('/short')].includes(true));
    cluster.run(2000);
    expect([...has('/unused'), ...has('/long')]).not.toContain(false);
  });

  it('include containers that never had a child, if the leader is configured so', () => {
    const timing = { containerCheckIntervalMs: 500, containerUnusedMs: 3000 };
    const cluster = new Cluster({ timing }).ready();
    const client = cluster.client();
    const create = (body: Body) =>
      expect(errorCode(client.request(subjects.znode('create'), body))).toBeUndefined();
    create({ path: '/unused', container: true });
    create({ path: '/used', container: true });
    create({ path: '/used/child' });
    const has = (path: string) =>
      cluster.members.map(({ process }) => process.actor!.tree().exists(path) !== undefined);
    cluster.run(2000);
    expect(has('/unused')).not.toContain(false);
    cluster.until('it is gone', () => !has('/unused').includes(true));
    cluster.run(4000);
    expect(has('/used')).not.toContain(false);
  });

  it('cannot be created with conflicting modes', () => {
    const client = new Cluster().ready().client();
    const answer = client.request(subjects.znode('create'), {
      path: '/a',
      container: true,
      sequential: true,
    });
    expect(errorCode(answer)).toBe('BAD_REQUEST');
  });
});

describe('a leader whose process has died', () => {
  const succeededAfterMs = (death: 'process' | 'host', seed: number) => {
    // simulation/idle.slow.test.ts has the case of a quiescent quorum.
    const timing = { electionTimeoutMs: 4000, quiesceAfterMs: 60_000 };
    const cluster = new Cluster({ seed, timing }).ready();
    const leader = cluster.leader()!;
    const diedMs = cluster.world.nowMs;
    leader.process.crash(death);
    cluster.until('another leads', () => cluster.leader() !== undefined);
    expect(cluster.leader()).not.toBe(leader);
    return cluster.world.nowMs - diedMs;
  };

  it.each([1, 2, 3])(
    'is replaced long before the election timeout, because NATS reports it gone (seed %i)',
    (seed) => {
      expect(succeededAfterMs('process', seed)).toBeLessThan(1000);
      expect(succeededAfterMs('host', seed)).toBeGreaterThan(3500);
    },
  );

  it('is not confused with a live leader, which stays however long one follower is cut off from it', () => {
    const cluster = new Cluster({ timing: { electionTimeoutMs: 4000 } }).ready();
    const leader = cluster.leader()!;
    const follower = cluster.follower();
    cluster.world.server.block(`coord${leader.id}`, `coord${follower.id}`);
    cluster.run(2000);
    expect(follower.process.actor?.status()?.leader).toBe(leader.id);
    expect(cluster.leader()).toBe(leader);
  });
});

describe('a member that shuts down gracefully', () => {
  it.each([1, 2, 3, 4, 5])(
    'answers pending requests, and is replaced at once (seed %i)',
    (seed) => {
      const cluster = new Cluster({ seed }).ready();
      const client = cluster.client();
      const leader = cluster.leader()!;
      const writes = Array.from({ length: 30 }, (_, index) =>
        client.send(subjects.znode('create'), { path: `/w${index}` }),
      );
      cluster.run(2);
      let isStopped = false;
      leader.process.stop(() => {
        isStopped = true;
      });
      cluster.until('it has stopped', () => isStopped);
      const stoppedMs = cluster.world.nowMs;
      cluster.until('another leads', () => cluster.leader() !== undefined);
      // No member has missed a heartbeat yet.
      expect(cluster.world.nowMs - stoppedMs).toBeLessThan(defaultTiming.heartbeatMs * 2.5);
      cluster.until('all is answered', () => writes.every(({ reply }) => reply !== undefined));
      expect(writes.map(({ reply }) => errorCode(reply!))).toEqual(writes.map(() => undefined));
    },
  );
});

describe('a member whose disk has failed to sync once', () => {
  it.each([1, 2, 3, 4, 5, 6])(
    'stops, and restarts without trusting data that are only in the page cache (seed %i)',
    (seed) => {
      const cluster = new Cluster({ seed }).ready();
      const client = cluster.client();
      const member = cluster.follower();
      const { disk } = member.process.actor!.describe();
      member.disk.failNext = 'DISK_FAILED';
      for (let index = 0; index < 5; index++)
        client.requestWithRetry(subjects.znode('create'), {
          path: `/a${index}`,
          data: 'x'.repeat(500),
        });
      cluster.until('it has stopped', () => !member.process.isRunning);
      for (const when of ['after the failure', 'after the machine']) {
        member.process.start();
        cluster.until('it is back', () => member.process.actor?.describe().isServing === true);
        expect(member.process.actor!.describe().disk, when).toBe(disk);
        client.requestWithRetry(subjects.znode('create'), { path: `/${when}`, data: 'x' });
        cluster.waitForAgreement();
        if (when === 'after the failure') member.process.crash('host');
      }
    },
  );
});

describe('a member whose disk was wiped', () => {
  it('fetches everything, is admitted under a new disk, and votes again', () => {
    const cluster = new Cluster().ready();
    const client = cluster.client();
    client.request(subjects.znode('create'), { path: '/kept', data: 'x' });
    const wiped = cluster.follower();
    wiped.process.crash('host');
    wiped.disk.wipe();
    wiped.bootstrap = false;
    wiped.process.start();
    cluster.until('it is back', () => wiped.process.actor?.describe().isServing === true);
    cluster.waitForAgreement();
    expect(new Set(cluster.running().map(({ digest }) => digest)).size).toBe(1);
    expect(wiped.process.actor!.tree().exists('/kept')).toBeDefined();
    expect(wiped.process.actor!.describe().disk).not.toBe(`test-${wiped.id}`);
    expect(wiped.process.actor!.describe().clusterId).toBe('test');
    const other = cluster.members.find((member) => member !== wiped && member !== cluster.leader());
    other?.process.crash('host');
    expect(
      errorCode(client.requestWithRetry(subjects.znode('create'), { path: '/with-it' })),
    ).toBeUndefined();
  });
});

describe('writes in flight when the leader dies', () => {
  it('are applied once each and in order, whichever member owns the session', () => {
    for (const seed of [1, 2, 3, 4]) {
      const cluster = new Cluster({ seed }).ready();
      const client = cluster.client();
      const owner = cluster.follower();
      const leader = cluster.leader()!;
      const { sessionId, ownerSubject: at } = openSessionAt(client, owner, { numbered: true });
      const writes = Array.from({ length: 60 }, (_, index) => {
        if (index === 30) leader.process.crash('host');
        const pending = client.send(`${at}.create`, {
          sessionId,
          number: index + 1,
          path: '/n-',
          sequential: true,
        });
        cluster.run(1);
        return pending;
      });
      cluster.until('all are answered', () => writes.every(({ reply }) => reply !== undefined));
      expect(writes.map(({ reply }) => errorCode(reply))).toEqual(writes.map(() => undefined));
      const paths = writes.map(({ reply }) => reply!.path);
      expect(paths).toEqual([...paths].sort());
      expect(new Set(paths).size).toBe(60);
      const all = client.requestWithRetry(subjects.znode('children'), { path: '/' });
      const made = (all.children as string[]).filter((name) => name.startsWith('n-'));
      expect(made).toHaveLength(60);
    }
  });
});

describe('a session', () => {
  it('moves to another member when its owner dies, and gets the original replies', () => {
    const cluster = new Cluster().ready();
    const client = cluster.client();
    const former = cluster.follower();
    const opened = openSessionAt(client, former, { numbered: true });
    const { sessionId, password } = opened;
    const create = { sessionId, number: 1, path: '/q-', sequential: true, ephemeral: true };
    const first = client.request(`${opened.ownerSubject}.create`, create);
    former.process.crash('process');
    const again = client.requestWithRetry(subjects.session('open'), {
      sessionId,
      password,
      timeoutMs: 4000,
    });
    expect(again).toMatchObject({ sessionId, incarnation: 2, number: 1 });
    expect(client.request(`${again.ownerSubject}.create`, create)).toEqual(first);
    expect(
      errorCode(client.request(`${again.ownerSubject}.get`, { sessionId, path: '/' })),
    ).toBeUndefined();
  });

  it('is notified of its move by its previous owner, which then rejects it', () => {
    const cluster = new Cluster().ready();
    const client = cluster.client();
    const [one, two] = [cluster.follower(), cluster.leader()!];
    const opened = openSessionAt(client, one, { eventsTo: client.eventsTo });
    const { sessionId, password } = opened;
    let again = opened;
    while (again.member !== two.id) {
      again = client.request(subjects.session('open'), { sessionId, password, timeoutMs: 4000 });
    }
    cluster.until('the event', () => client.events.length > 0);
    expect(client.events).toContainEqual({ event: 'moved', sessionId });
    const late = client.request(`${opened.ownerSubject}.set`, { sessionId, path: '/', data: 'x' });
    expect(errorCode(late)).toBe('SESSION_MOVED');
  });

  it('is not notified of a move when its client re-attaches to the same member', () => {
    const cluster = new Cluster({ members: 1 }).ready();
    const client = cluster.client();
    const { eventsTo } = client;
    const { sessionId, password } = client.request(subjects.session('open'), { eventsTo });
    client.request(subjects.session('open'), { sessionId, password, eventsTo });
    cluster.run(500);
    expect(client.events).toEqual([]);
    const thief = cluster.client();
    thief.request(subjects.session('open'), { sessionId, password, eventsTo: thief.eventsTo });
    cluster.until('the event', () => client.events.length > 0);
    expect(client.events).toEqual([{ event: 'moved', sessionId }]);
  });

  it('gets a full timeout from a new leader, and expires without activity', () => {
    const cluster = new Cluster().ready();
    const client = cluster.client();
    const owner = cluster.follower();
    const { sessionId, ownerSubject: at } = openSessionAt(client, owner);
    client.request(`${at}.create`, { sessionId, path: '/mine', ephemeral: true });
    cluster.run(2500);
    // Detected at once: a request routed to the dead member would take as long as the session
    // timeout.
    cluster.leader()!.process.crash('process');
    cluster.until('another leads', () => cluster.leader() !== undefined);
    cluster.run(3000);
    const exists = () =>
      client.requestWithRetry(subjects.znode('exists'), { path: '/mine' }).exists === true;
    expect(exists()).toBe(true);
    cluster.until('it is gone', () => !exists());
  });

  it('is closed at any member, with its password', () => {
    const cluster = new Cluster().ready();
    const client = cluster.client();
    for (let round = 0; round < 6; round++) {
      const { sessionId, password, ownerSubject } = client.request(subjects.session('open'), {});
      client.request(`${ownerSubject}.create`, { sessionId, path: '/c', ephemeral: true });
      expect(client.request(subjects.session('close'), { sessionId, password })).toEqual({});
      expect(client.request(subjects.znode('sync'), {})).toHaveProperty('zxid');
      const read = { path: '/c', linearizable: true };
      expect(client.request(subjects.znode('exists'), read).exists).toBe(false);
    }
  });
});

describe('a read without a session', () => {
  it('sees every acknowledged write, on any member', () => {
    for (const seed of [1, 2, 3]) {
      const cluster = new Cluster({ seed }).ready();
      const client = cluster.client();
      for (let index = 0; index < 40; index++) {
        const path = `/n${index}`;
        client.request(subjects.znode('create'), { path });
        expect(errorCode(client.request(subjects.znode('get'), { path }))).toBeUndefined();
        expect(errorCode(client.request(subjects.znode('acl.get'), { path }))).toBeUndefined();
        const { children } = client.request(subjects.znode('children'), { path: '/' });
        expect(children).toContain(`n${index}`);
      }
    }
  });

  it("is served without the quorum if it asks for the member's local state", () => {
    const cluster = new Cluster().ready();
    const client = cluster.client();
    for (const other of cluster.members.slice(1)) other.process.crash('process');
    cluster.run(200);
    const local = { path: '/mesozoo', linearizable: false };
    const pending = client.send(subjects.znode('exists'), { path: '/mesozoo' });
    expect(client.request(subjects.znode('exists'), local)).toMatchObject({ exists: true });
    expect(pending.reply).toBeUndefined();
    cluster.until('it is given up', () => pending.reply !== undefined);
    expect(errorCode(pending.reply)).toBe('UNAVAILABLE');
  });
});

describe('a member with a large backlog', () => {
  it('applies it in time slices, handling messages and heartbeats in between', () => {
    const cluster = new Cluster({ timing: { applySliceMs: 0 } }).ready();
    const client = cluster.client();
    const path = '/replayed';
    for (let index = 0; index < 40; index++) {
      client.request(subjects.znode(index === 0 ? 'create' : 'set'), { path, data: `${index}` });
    }
    const member = cluster.follower();
    cluster.waitForAgreement();
    const { slot } = member.process.actor!.describe();
    member.process.crash('process');
    member.process.start();
    const seen = new Set<number>();
    cluster.until('it has caught up', () => {
      for (let step = 0; step < 20; step++) {
        cluster.run(0.25);
        seen.add(member.process.actor!.describe().slot);
      }
      return member.process.actor!.describe().slot >= slot;
    });
    expect(seen.size).toBeGreaterThan(10);
    cluster.waitForAgreement();
    expect(new Set(cluster.running().map(({ digest }) => digest)).size).toBe(1);
  });
});

describe('a member that is cut off', () => {
  it('leaves the queue group, and rejoins it when it has a leader again', () => {
    const cluster = new Cluster().ready();
    const alone = cluster.follower();
    const others = cluster.members.filter((member) => member !== alone);
    for (const other of others) other.process.crash('process');
    const isServing = () => alone.process.actor!.describe().isServing;
    cluster.until('it withdraws', () => !isServing());
    const client = cluster.client();
    expect(errorCode(client.request(subjects.znode('get'), { path: '/' }))).toBe('NO_RESPONDERS');
    for (const other of others) other.process.start();
    cluster.until('it is back', isServing);
    expect(
      errorCode(client.requestWithRetry(subjects.znode('create'), { path: '/back' })),
    ).toBeUndefined();
  });

  it('stops confirming pings, so that its clients move before their sessions expire', () => {
    const cluster = new Cluster().ready();
    const client = cluster.client();
    const alone = cluster.follower();
    const { sessionId, password, ownerSubject } = openSessionAt(client, alone);
    for (const other of cluster.members) if (other !== alone) other.process.crash('process');
    const pings = [
      [`${ownerSubject}.ping`, { sessionId }],
      [subjects.session('ping'), { sessionId, password }],
    ] as const;
    for (const [subject, body] of pings)
      expect(client.request(subject, body)).toHaveProperty('zxid');
    const refused: Body[] = [];
    cluster.until('it reports no leader', () => {
      const pong = client.request(`${ownerSubject}.ping`, { sessionId });
      if (pong.error !== undefined) refused.push(pong);
      return pong.error !== undefined;
    });
    expect(alone.process.actor!.describe().isServing).toBe(true);
    refused.push(client.request(subjects.session('ping'), { sessionId, password }));
    for (const pong of refused) {
      expect(pong.error).toMatchObject({ code: 'UNAVAILABLE', definite: true });
    }
    for (const other of cluster.members) other.process.start();
    cluster.until('it answers again', () => {
      const pong = client.request(`${ownerSubject}.ping`, { sessionId });
      return pong.error === undefined;
    });
  });

  it('returns TIMEOUT for a forwarded write, and UNAVAILABLE for a linearizable read', () => {
    const cluster = new Cluster().ready();
    const client = cluster.client();
    const alone = cluster.leader()!;
    const { sessionId, ownerSubject } = openSessionAt(client, alone);
    const reader = openSessionAt(client, alone);
    for (const other of cluster.members) if (other !== alone) other.process.crash('process');
    const write = client.send(`${ownerSubject}.set`, { sessionId, path: '/', data: 'x' });
    const read = client.send(`${reader.ownerSubject}.get`, {
      sessionId: reader.sessionId,
      path: '/',
      linearizable: true,
    });
    const stale = client.request(`${reader.ownerSubject}.ping`, { sessionId: reader.sessionId });
    expect(stale).toHaveProperty('zxid');
    cluster.until('both are answered', () => !!(write.reply && read.reply));
    expect(write.reply!.error).toMatchObject({ code: 'TIMEOUT', definite: false });
    expect(read.reply!.error).toMatchObject({ code: 'UNAVAILABLE', definite: true });
  });
});

describe('snapshots', () => {
  const coordLimits = { snapshotSlots: 40, keptSlots: 5, segmentBytes: 4096 };
  const write = (cluster: Cluster, client: Client, count: number, prefix: string) => {
    for (let index = 0; index < count; index++) {
      const body = { path: `/${prefix}${index}`, data: 'x'.repeat(200) };
      expect(errorCode(client.requestWithRetry(subjects.znode('create'), body))).toBeUndefined();
    }
    cluster.waitForAgreement();
  };

  it.each([{ snapshotOperations: 60 }, { snapshotLogBytes: 70_000 }])(
    'are taken by members that always restart before they have written %o',
    (limits) => {
      const cluster = new Cluster({ limits }).ready();
      const client = cluster.client();
      for (let round = 0; round < 8; round++) {
        write(cluster, client, 40, `round${round}-`);
        cluster.run(1000);
        for (const member of cluster.members) member.process.crash('host');
        cluster.start();
      }
      for (const member of cluster.members)
        expect(listFiles(member)).toContainEqual(expect.stringMatching(/^snapshot-\d+$/));
    },
  );

  it('are taken, two are kept, and the log before the older one is compacted', () => {
    const cluster = new Cluster({ limits: coordLimits }).ready();
    const client = cluster.client();
    write(cluster, client, 200, 'a');
    cluster.run(1000);
    for (const member of cluster.members) {
      const files = listFiles(member);
      const snapshots = files.filter((name) => /^snapshot-/.test(name));
      expect(snapshots).toHaveLength(2);
      const older = Number(snapshots.sort()[0]!.slice('snapshot-'.length));
      expect(older).toBeGreaterThan(100);
      expect(files).not.toContain('log-0000000001');
      member.process.crash('host');
    }
    cluster.start();
    const before = client.requestWithRetry(subjects.znode('children'), {
      path: '/',
      linearizable: true,
    });
    expect(before.children).toHaveLength(203);
  });

  it('are fetched by a member that was down too long, which then matches the others', () => {
    const lines: string[] = [];
    const cluster = new Cluster({ limits: coordLimits, print: (line) => lines.push(line) }).ready();
    const client = cluster.client();
    const away = cluster.follower();
    away.process.crash('host');
    write(cluster, client, 200, 'b');
    away.process.start();
    cluster.until('it is back', () => away.process.actor?.describe().isServing === true);
    cluster.waitForAgreement();
    expect(new Set(cluster.running().map(({ digest }) => digest)).size).toBe(1);
    expect(away.process.actor!.tree().exists('/b199')).toBeDefined();
    expect(lines.some((line) => line.includes('snapshot installed'))).toBe(true);
    away.process.crash('host');
    away.process.start();
    cluster.until('it is back again', () => away.process.actor?.describe().isServing === true);
    expect(away.process.actor!.describe().disk).toBe(`test-${away.id}`);
  });

  it('are also fetched when znodes have the maximum size', () => {
    const few = { snapshotSlots: 10, keptSlots: 2 };
    const cluster = new Cluster({ limits: few }).ready();
    const client = cluster.client();
    const away = cluster.follower();
    away.process.crash('host');
    for (let index = 0; index < 14; index++) {
      const body = { path: `/large${index}`, data: 'x'.repeat(limits.znodeDataBytes) };
      expect(client.requestWithRetry(subjects.znode('create'), body)).toHaveProperty('stat');
    }
    away.process.start();
    cluster.until('it is back', () => away.process.actor?.describe().isServing === true);
    cluster.waitForAgreement();
    expect(new Set(cluster.running().map(({ digest }) => digest)).size).toBe(1);
    const { data } = away.process.actor!.tree().get('/large13', []);
    expect(data.length).toBe(limits.znodeDataBytes);
  }, 60_000);

  it('fall back to the previous one and the following log if damaged', () => {
    const cluster = new Cluster({ limits: coordLimits }).ready();
    const client = cluster.client();
    write(cluster, client, 150, 'c');
    cluster.run(1000);
    const hurt = cluster.follower();
    hurt.process.crash('host');
    const newest = listFiles(hurt)
      .filter((name) => /^snapshot-/.test(name))
      .sort()
      .at(-1);
    expect(hurt.disk.rot((name) => name === newest)).toBeDefined();
    hurt.process.start();
    cluster.until('it is back', () => hurt.process.actor?.describe().isServing === true);
    cluster.waitForAgreement();
    expect(hurt.process.actor!.describe().disk).toBe(`test-${hurt.id}`);
    expect(hurt.process.actor!.tree().exists('/c149')).toBeDefined();
  });
});
