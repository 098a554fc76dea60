/** The client against three real coords, in virtual time. */
import { describe, expect, test } from 'vitest';
import type { SessionState } from '#machines/quorum/session.ts';
import { limits } from '#protocol/core/limits.ts';
import { GOOD_DISK } from '#simulation/world/disk.ts';
import { SimulatedProcess } from '#simulation/world/process.ts';
import { CLUSTER, Cluster, SYSTEM_DIGEST } from '../coord/testing/cluster.ts';
import type { HostedPorts } from '../core/host.ts';
import type { Actor } from '../ports/actor.ts';
import type { CoordClientOptions, Leader, Result } from './contract.ts';
import { createElection, watchLeader } from './recipes/election.ts';
import { SessionClient } from './session/session-client.ts';

class ClientActor implements Actor {
  readonly client: SessionClient;
  readonly ports: HostedPorts;
  readonly states: SessionState[] = [];
  readonly events: string[] = [];

  constructor(ports: HostedPorts, options: Partial<CoordClientOptions>) {
    this.client = new SessionClient(ports, {
      cluster: CLUSTER,
      timeoutMs: 4_000,
      reopen: false,
      ...options,
    });
    this.client.onState((state) => this.states.push(state));
    this.client.onEvent(({ type, path }) => this.events.push(`${type} ${path}`));
    this.ports = ports;
  }

  start(): void {
    this.client.open();
  }

  endTurn(): void {
    // Nothing is batched.
  }

  stop(done: () => void): void {
    this.client.close(done);
  }
}

function setUp(seed = 1) {
  const cluster = new Cluster({ seed }).ready();
  const open = (name: string, options: Partial<CoordClientOptions> = {}) => {
    const process = new SimulatedProcess<ClientActor>({
      world: cluster.world,
      name,
      inboxPrefix: '_INBOX',
      create: (ports) => new ClientActor(ports, options),
    });
    process.start();
    cluster.until(`${name} is connected`, () => process.actor?.client.state === 'connected');
    return Object.assign(process.actor!, { process });
  };
  return { cluster, open };
}

function notes() {
  const results: string[] = [];
  const record =
    (what: string) =>
    (result: Result<unknown>): void => {
      results.push(`${what} ${result.ok ? 'ok' : result.error.code}`);
    };
  return { answers: results, note: record };
}

describe('a session against three real coords', () => {
  test('applies writes in order, reads its own writes, and is gone after close', () => {
    const { cluster, open } = setUp();
    const one = open('one');
    const { answers, note } = notes();
    one.client.request('create', { path: '/a' }, note('create'));
    one.client.request('create', { path: '/a/e', ephemeral: true }, note('ephemeral'));
    one.client.request('set', { path: '/a', data: 'x', version: 5 }, note('set'));
    one.client.request('multi', { operations: [] }, note('empty multi'));
    one.client.request('get', { path: '/a/e' }, note('get'));
    cluster.until('all is answered', () => answers.length === 5);
    expect(answers).toEqual([
      'create ok',
      'ephemeral ok',
      'set BAD_VERSION',
      'empty multi ok',
      'get ok',
    ]);
    const other = open('other');
    let closed = false;
    one.client.close(() => {
      closed = true;
    });
    cluster.until('it is closed', () => closed);
    other.client.request('sync', { path: '/' }, note('sync'));
    other.client.request('get', { path: '/a/e' }, note('get'));
    cluster.until('it is answered', () => answers.length === 7);
    expect(answers.slice(5)).toEqual(['sync ok', 'get NO_NODE']);
  });

  test('does not report the refusal of its own copy of a slow reconfig', () => {
    const { cluster, open } = setUp();
    const { client } = open('operator', { digest: SYSTEM_DIGEST });
    const { answers, note } = notes();
    cluster.run(1000);
    for (const { disk } of cluster.members)
      disk.settings = { ...GOOD_DISK, syncUs: [1.2e6, 1.3e6] };
    client.request('reconfig', { leaving: String(cluster.follower().id) }, note('reconfig'));
    cluster.until('it is answered', () => answers.length === 1);
    expect(answers).toEqual(['reconfig ok']);
  });

  test('continues after the tree rejects a write that the client cannot validate', () => {
    const { cluster, open } = setUp();
    const one = open('one');
    const { answers, note } = notes();
    // A path of maximum length leaves no space for the sequence number.
    const long = `/${'x'.repeat(limits.pathBytes - 1)}`;
    one.client.request('create', { path: '/a' }, note('create'));
    one.client.request('delete', { path: '/zookeeper' }, note('delete'));
    one.client.request('create', { path: long, sequential: true }, note('long'));
    one.client.request(
      'multi',
      { operations: [{ op: 'delete', path: '/zookeeper' }] },
      note('multi'),
    );
    one.client.request('create', { path: '/b' }, note('after'));
    cluster.until('all is answered', () => answers.length === 5);
    expect(answers).toEqual([
      'create ok',
      'delete BAD_REQUEST',
      'long BAD_PATH',
      'multi BAD_REQUEST',
      'after ok',
    ]);
  });

  test.each([1, 2, 3])(
    'continues while coords are killed and paused during its writes, seed %i',
    (seed) => {
      const { cluster, open } = setUp(seed);
      const one = open('one', { timeoutMs: 10_000 });
      const { answers, note } = notes();
      const paths: string[] = [];
      const write = (count: number) => {
        for (let each = 0; each < count; each++) {
          const path = `/n${paths.length}`;
          paths.push(path);
          one.client.request('create', { path }, note(path));
        }
      };
      for (const [index, member] of cluster.members.entries()) {
        write(30);
        cluster.run(2);
        if (index % 2 === 0) member.process.crash('host');
        else member.process.pause();
        write(30);
        cluster.run(3_500);
        if (member.process.isPaused) member.process.resume();
        member.process.start();
        cluster.run(500);
      }
      cluster.until('all writes are answered', () => answers.length === paths.length);
      expect(answers).toEqual(paths.map((path) => `${path} ok`));
      cluster.waitForAgreement();
    },
  );

  test('gets the events that it missed while detached, before any reply that shows the change', () => {
    const { cluster, open } = setUp();
    const one = open('one');
    const other = cluster.client();
    const { answers, note } = notes();
    one.client.request('create', { path: '/w', data: 'old' }, note('create'));
    one.client.request('get', { path: '/w', watch: true }, note('get'));
    cluster.until('the watch is set', () => answers.length === 2);
    const events: string[] = [];
    one.client.onEvent(({ type, path }) => events.push(`${type} ${path}`));
    const actor = one.client.member!;
    cluster.member(actor).process.crash('process');
    other.requestWithRetry('mz.znode.set', { path: '/w', data: 'new' });
    one.client.request('create', { path: '/mine' }, () => events.push('written'));
    cluster.until('it is written', () => events.includes('written'));
    expect(events).toEqual(['dataChanged /w', 'written']);
    expect(one.client.member).not.toBe(actor);
  });

  test('expires when its client is gone for longer than the timeout, and its ephemerals with it', () => {
    const { cluster, open } = setUp();
    const one = open('one');
    const other = open('other');
    const seen: boolean[] = [];
    const { answers, note } = notes();
    one.client.request('create', { path: '/e', ephemeral: true }, note('create'));
    cluster.until('it is created', () => answers.length === 1);
    other.client.follow('exists', '/e', (result) => {
      if (result.ok && result.value.kind === 'exists') seen.push(result.value.exists);
    });
    cluster.until('it is seen', () => seen.length > 0 && seen.at(-1) === true);
    one.process.crash('process');
    cluster.until('it is gone', () => seen.at(-1) === false, 20_000);
  });
});

describe('an election against three real coords', () => {
  test('has one leader at a time and increasing epochs while leaders and coords are killed', () => {
    const { cluster, open } = setUp();
    const place = { parent: '/elections/test', prefix: 'candidate_' };
    const log: string[] = [];
    const epochs: number[] = [];
    const leading = new Set<string>();
    const enter = (name: string) => {
      const actor = open(name, { reopen: true });
      const entered = createElection(place, name)(
        { client: actor.client, ...actor.ports },
        {
          onAcquired: ({ token }) => {
            expect(leading.size).toBe(0);
            leading.add(name);
            epochs.push(token);
            log.push(name);
          },
          onLost: () => {
            leading.delete(name);
          },
        },
      );
      cluster.run(300);
      return { ...actor, entered };
    };
    const watcher = open('watcher');
    const seen: (string | undefined)[] = [];
    const events = (leader: Leader | undefined) =>
      seen.push(leader && new TextDecoder().decode(leader.data));
    watchLeader(watcher.client, place, events);
    const masters = ['a', 'b', 'c'].map(enter);
    cluster.until('a leads', () => leading.has('a'));
    cluster.member(1).process.crash('process');
    cluster.run(3_000);
    expect([...leading]).toEqual(['a']);
    cluster.member(1).process.start();
    masters[0]!.process.crash('process');
    leading.delete('a');
    cluster.until('b leads', () => leading.has('b'), 20_000);
    let left = false;
    masters[1]!.entered.leave(() => {
      left = true;
    });
    leading.delete('b');
    cluster.until('c leads', () => left && leading.has('c'));
    cluster.until('the watcher knows', () => seen.at(-1) === 'c');
    expect(log).toEqual(['a', 'b', 'c']);
    expect(epochs).toEqual([...epochs].sort((x, y) => x - y));
    expect(seen.filter((each) => each !== undefined)).toEqual(['a', 'b', 'c']);
  });
});
