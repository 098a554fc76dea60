import { describe, expect, test } from 'vitest';
import { VirtualWorld } from '../../testing/virtual-world.ts';
import type { Leader } from '../contract.ts';
import { SessionClient } from '../session/session-client.ts';
import { FakeCoord } from '../testing/fake-coord.ts';
import type { ContenderHandle } from './contender.ts';
import { createElection, watchLeader } from './election.ts';

const election = { parent: '/mesos', prefix: 'json.info_', isFenced: true };

function setUp() {
  const world = new VirtualWorld();
  const coord = new FakeCoord(world);
  const log: string[] = [];
  const candidate = (name: string) => {
    const ports = world.ports(name);
    const client = new SessionClient(ports, { cluster: 'mz', timeoutMs: 6_000, reopen: true });
    let entered: ContenderHandle | undefined;
    const enter = () => {
      entered = createElection(election, name)(
        { client, ...ports },
        {
          onAcquired: ({ path, token }) => {
            expect(coord.nodes.get(path)!.stat.czxid).toBe(token);
            log.push(`${name} elected`);
          },
          onLost: () => {
            expect(entered!.isHolding).toBe(false);
            log.push(`${name} deposed`);
          },
        },
      );
    };
    const leads = () => entered?.isHolding === true;
    const leave = (done?: () => void) => entered!.leave(done);
    client.open();
    return { name, ports, client, enter, leads, leave };
  };
  return { world, coord, log, candidate };
}

const paths = (coord: FakeCoord) =>
  [...coord.nodes.keys()].filter((path) => path.startsWith('/mesos/'));

describe('the election', () => {
  test('is won by the first candidate; the next leads when it leaves', () => {
    const { world, log, candidate, coord } = setUp();
    const [one, two, three] = [candidate('one'), candidate('two'), candidate('three')];
    for (const each of [one, two, three]) {
      each.enter();
      world.run(100);
    }
    expect(log).toEqual(['one elected']);
    expect([one, two, three].map(({ leads }) => leads())).toEqual([true, false, false]);
    let left = false;
    one.leave(() => {
      left = true;
    });
    expect(one.leads()).toBe(false);
    world.run(100);
    expect(left).toBe(true);
    expect(log).toEqual(['one elected', 'two elected']);
    expect(paths(coord)).toHaveLength(2);
  });

  test('wakes only the successor of the candidate that left', () => {
    const { world, log, candidate, coord } = setUp();
    const all = ['one', 'two', 'three'].map((name) => {
      const each = candidate(name);
      each.enter();
      world.run(100);
      return each;
    });
    const reads: string[] = [];
    world.intercept = ({ from, subject }) => {
      if (subject.endsWith('.children')) reads.push(from);
      return 'deliver';
    };
    all[1]!.leave();
    world.run(100);
    expect(log).toEqual(['one elected']);
    expect(reads).toEqual(['three']);
    all[0]!.leave();
    world.run(100);
    expect(log).toEqual(['one elected', 'three elected']);
    expect(paths(coord)).toHaveLength(1);
  });

  test('notifies a leader of its session’s expiry immediately and once; it may enter again', () => {
    const { world, log, candidate, coord } = setUp();
    const [one, two] = [candidate('one'), candidate('two')];
    one.enter();
    world.run(100);
    two.enter();
    world.run(100);
    coord.expire(one.client.session!);
    world.run(100);
    expect(log).toEqual(['one elected', 'one deposed', 'two elected']);
    world.runUntil(() => one.client.state === 'connected');
    one.enter();
    world.run(100);
    expect(log).toHaveLength(3);
    two.leave();
    world.run(100);
    expect(log.at(-1)).toBe('one elected');
  });

  test('ends for a leader whose candidate was deleted', () => {
    const { world, log, candidate, coord } = setUp();
    const one = candidate('one');
    one.enter();
    world.run(100);
    coord.write('delete', { path: paths(coord)[0]! });
    world.run(100);
    expect(log).toEqual(['one elected', 'one deposed']);
  });

  test('fails a waiting candidate that was deleted, when it reaches the front', () => {
    const { world, log, candidate, coord } = setUp();
    const [one, two] = [candidate('one'), candidate('two')];
    one.enter();
    world.run(100);
    two.enter();
    world.run(100);
    coord.write('delete', { path: paths(coord)[1]! });
    one.leave();
    world.run(100);
    expect(log).toEqual(['one elected', 'two deposed']);
  });

  test('keeps its leader when the session owner dies', () => {
    const { world, log, candidate, coord } = setUp();
    const one = candidate('one');
    one.enter();
    world.run(100);
    coord.kill(coord.findOwner(one.client.session!));
    world.run(5_000);
    expect(log).toEqual(['one elected']);
    expect(one.leads()).toBe(true);
  });

  test('is not led by a candidate whose lease has nearly run out', () => {
    const { world, log, candidate, coord } = setUp();
    const one = candidate('one');
    one.enter();
    world.run(100);
    for (const id of [1, 2, 3]) coord.kill(id);
    world.run(3_000);
    expect(one.leads()).toBe(true);
    world.run(3_000);
    expect(one.leads()).toBe(false);
    expect(log).toEqual(['one elected']);
    coord.start(1);
    world.runUntil(() => one.client.state === 'connected');
    expect(one.leads()).toBe(true);
  });

  test('is not blocked by a candidate’s own znode whose create reply was lost', () => {
    const { world, log, candidate, coord } = setUp();
    const one = candidate('one');
    let forgotten = 0;
    coord.forget = (name, request) =>
      name === 'create' &&
      request.ephemeral === true &&
      coord.nodes.has('/mesos') &&
      forgotten++ === 0
        ? 'REPLY_EXPIRED'
        : undefined;
    one.enter();
    world.run(1_000);
    expect(forgotten).toBe(1);
    expect(log).toEqual(['one elected']);
    expect(paths(coord)).toHaveLength(1);
  });

  test('can be left before the candidate’s znode is created', () => {
    const { world, log, candidate, coord } = setUp();
    const one = candidate('one');
    one.enter();
    let left = false;
    one.leave(() => {
      left = true;
    });
    world.run(1_000);
    expect(left).toBe(true);
    expect(paths(coord)).toEqual([]);
    expect(log).toEqual([]);
  });
});

describe('the leader watch', () => {
  test('reports the leader, its successor, and the absence of a leader', () => {
    const { world, candidate } = setUp();
    const [one, two, agent] = [candidate('one'), candidate('two'), candidate('agent')];
    const seen: string[] = [];
    const record = (leader: Leader | undefined) =>
      seen.push(leader === undefined ? 'none' : new TextDecoder().decode(leader.data));
    const watch = watchLeader(agent.client, election, record);
    world.run(100);
    one.enter();
    world.run(100);
    two.enter();
    world.run(100);
    one.leave();
    world.run(100);
    two.leave();
    world.run(100);
    expect(seen).toEqual(['none', 'one', 'two', 'none']);
    watch.stop();
    one.enter();
    world.run(100);
    expect(seen).toHaveLength(4);
  });

  test('continues after its own session expires', () => {
    const { world, candidate, coord } = setUp();
    const [one, agent] = [candidate('one'), candidate('agent')];
    const seen: (string | undefined)[] = [];
    watchLeader(agent.client, election, (leader) => seen.push(leader?.path));
    one.enter();
    world.run(100);
    coord.expire(agent.client.session!);
    world.run(1_000);
    one.leave();
    world.run(100);
    expect(seen.at(-1)).toBe(undefined);
    one.enter();
    world.run(100);
    expect(seen.at(-1)).toBe('/mesos/json.info_0000000001');
  });
});
