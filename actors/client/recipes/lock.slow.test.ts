import { describe, expect, test } from 'vitest';
import { scaleCases } from '#tests/long-form.ts';
import { VirtualWorld } from '../../testing/virtual-world.ts';
import { SessionClient } from '../session/session-client.ts';
import { FakeCoord } from '../testing/fake-coord.ts';
import { createLock, createReadLock, createWriteLock } from './lock.ts';
import { ExclusionChecker, recipeWorld } from './testing/recipe-world.ts';
import { parseWaitQueue } from './wait-queue.ts';

const alone = () => new ExclusionChecker((_, inside) => inside.size === 0);

describe('a lock against three real coords', () => {
  test('is held by one client at a time, in request order, with increasing tokens', () => {
    const { cluster, open, children } = recipeWorld();
    const checker = alone();
    const contenders = ['a', 'b', 'c'].map((name) => {
      const place = checker.enter(open(name), name, createLock('/locks/one'));
      cluster.run(100);
      return place;
    });
    for (const place of contenders) {
      expect(place.contender.isHolding).toBe(true);
      let left = false;
      place.leave(() => {
        left = true;
      });
      expect(place.contender.isHolding).toBe(false);
      cluster.until('it is left', () => left);
      cluster.run(100);
    }
    expect(checker.log).toEqual(['a held', 'b held', 'c held']);
    expect(checker.tokens).toEqual([...checker.tokens].sort((x, y) => x - y));
    expect(new Set(checker.tokens).size).toBe(3);
    expect(children('/locks/one')).toEqual([]);
  });

  test('uses Curator’s znode names', () => {
    const { cluster, open, children } = recipeWorld();
    const checker = alone();
    checker.enter(open('a'), 'a', createLock('/l'));
    cluster.until('it is held', () => checker.log.length > 0);
    expect(children('/l')).toEqual([
      expect.stringMatching(/^_c_[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}-lock-0000000000$/),
    ]);
  });

  test('stays held when the holder’s coord is killed', () => {
    const { cluster, open } = recipeWorld();
    const checker = alone();
    const a = open('a');
    const b = open('b');
    checker.enter(a, 'a', createLock('/l'));
    cluster.run(100);
    checker.enter(b, 'b', createLock('/l'));
    cluster.run(100);
    const member = a.owner();
    member.process.crash('process');
    cluster.run(6_000);
    expect(checker.log).toEqual(['a held']);
    expect(a.client.member).not.toBe(member.id);
  });

  // The range includes the pause that leaves only a moment of the session lease.
  test.each([50, 70, 75, 80, 85, 90, 92, 95])(
    'is acquired and kept by a client that was paused for %i percent of its session timeout',
    (hundredths) => {
      const { cluster, open } = recipeWorld();
      const checker = alone();
      const first = checker.enter(open('a'), 'a', createLock('/l'));
      cluster.run(100);
      const b = open('b');
      checker.enter(b, 'b', createLock('/l'));
      cluster.run(100);
      b.process.pause();
      first.leave();
      cluster.run((b.client.timeoutMs * hundredths) / 100);
      b.process.resume();
      cluster.run(b.client.timeoutMs);
      expect(checker.log).toEqual(['a held', 'b held']);
    },
  );

  test('is acquired by a client that resumes just before its session expires, while the quorum is busy', () => {
    for (let seed = 1; seed <= 10; seed++) {
      const { cluster, open, write } = recipeWorld(seed);
      const checker = alone();
      const first = checker.enter(open('a'), 'a', createLock('/l'));
      cluster.run(100 + 20 * seed);
      const b = open('b');
      checker.enter(b, 'b', createLock('/l'));
      cluster.run(100);
      b.process.pause();
      first.leave();
      const untilMs = cluster.world.nowMs + b.client.timeoutMs * 0.96;
      while (cluster.world.nowMs < untilMs - 400) {
        write('create', { path: `/at-${cluster.world.nowMs}` });
        cluster.run(300);
      }
      cluster.run(untilMs - cluster.world.nowMs);
      b.process.resume();
      cluster.run(b.client.timeoutMs);
      expect(checker.log, `seed ${seed}`).toEqual(['a held', 'b held']);
    }
  });

  test('passes to the next contender when the holder’s process dies', () => {
    const { cluster, open } = recipeWorld();
    const checker = alone();
    const a = open('a');
    const b = open('b');
    checker.enter(a, 'a', createLock('/l'));
    cluster.run(100);
    checker.enter(b, 'b', createLock('/l'));
    cluster.run(100);
    a.process.crash('process');
    checker.holders.delete('a');
    cluster.until('b holds', () => checker.holders.has('b'), 10_000);
  });

  test('is lost before any other client acquires it, when the owner is cut off from all coords', () => {
    const { cluster, open, children } = recipeWorld();
    const checker = alone();
    const a = open('a');
    const b = open('b');
    checker.enter(a, 'a', createLock('/l'));
    cluster.run(100);
    checker.enter(b, 'b', createLock('/l'));
    cluster.run(100);
    for (const { process } of cluster.members) process.crash('process');
    cluster.until('a has lost it', () => checker.log.includes('a lost SESSION_EXPIRED'), 10_000);
    // No message has arrived: the holder gives up by its own clock.
    expect(a.client.state).not.toBe('expired');
    for (const { process } of cluster.members) process.start();
    cluster.until('b holds', () => checker.holders.has('b'));
    expect(checker.log).toEqual(['a held', 'a lost SESSION_EXPIRED', 'b held']);
    expect(children('/l')).toHaveLength(1);
  });

  test('is lost immediately when the holder’s znode is deleted, and a deleted waiter blocks no one', () => {
    const { cluster, open, children, write } = recipeWorld();
    // The next holder may be notified first. The fencing token tells them apart.
    const checker = new ExclusionChecker(() => true);
    const [a, b, c] = [open('a'), open('b'), open('c')];
    checker.enter(a, 'a', createLock('/l'));
    cluster.run(100);
    const waiting = checker.enter(b, 'b', createLock('/l'));
    cluster.run(100);
    checker.enter(c, 'c', createLock('/l'));
    cluster.run(100);
    waiting.leave();
    cluster.run(100);
    const holder = parseWaitQueue(children('/l'), ['lock-'])[0]!.name;
    write('delete', { path: `/l/${holder}` });
    cluster.until('c holds', () => checker.holders.has('c'));
    cluster.until('a knows', () => checker.log.length === 3);
    expect(checker.log[0]).toBe('a held');
    expect(checker.log.slice(1).sort()).toEqual(['a lost NO_NODE', 'c held']);
    expect(checker.tokens[1]).toBeGreaterThan(checker.tokens[0]!);
  });

  test('works across wraparound of the sequence number', () => {
    const { cluster, open, write } = recipeWorld();
    const checker = alone();
    write('create', { path: '/l' });
    const held = '/l/_c_11111111-2222-3333-4444-555555555555-lock--2147483648';
    write('create', { path: held });
    checker.enter(open('b'), 'b', createLock('/l'));
    cluster.run(2_000);
    expect(checker.log).toEqual([]);
    write('delete', { path: held });
    cluster.until('the next one holds', () => checker.log.length === 1);
  });

  test('passes to a contender that may not read the blocking znode', () => {
    const { cluster, open, children } = recipeWorld();
    const checker = alone();
    const a = open('a');
    const first = checker.enter(a, 'a', createLock('/l'));
    cluster.run(100);
    const acl = [{ permissions: 31, scheme: 'digest', id: 'somebody:else' }];
    a.client.request('acl.set', { path: `/l/${children('/l')[0]}`, acl }, () => undefined);
    cluster.run(100);
    checker.enter(open('b'), 'b', createLock('/l'));
    cluster.run(100);
    first.leave();
    cluster.run(1_000);
    expect(checker.log).toEqual(['a held', 'b held']);
  });

  test('can be left before its znode is created', () => {
    const { cluster, open, children } = recipeWorld();
    const checker = alone();
    const place = checker.enter(open('a'), 'a', createLock('/l'));
    let left = 0;
    place.leave(() => left++);
    place.leave(() => left++);
    cluster.until('it is left', () => left === 2);
    expect(checker.log).toEqual([]);
    expect(children('/l')).toEqual([]);
  });

  test.each(scaleCases([1, 2, 3]))(
    'is never held twice while coords and contenders are killed, seed %i',
    (seed) => {
      const { cluster, open } = recipeWorld(seed);
      const checker = alone();
      let rounds = 0;
      const programs = ['a', 'b', 'c', 'd'].map((name) => open(name));
      const again = (index: number, turn: number) => {
        const program = programs[index]!;
        const name = `${'abcd'[index]}${turn}`;
        const place = checker.enter(program, name, createLock('/l'));
        const poll = () => {
          if (place.contender.isHolding) {
            rounds++;
            // Holds the lock for a while, releases it, and contends again.
            program.clock.after(50, () => {
              place.leave();
              again(index, turn + 1);
            });
          } else if (checker.log.some((line) => line.startsWith(`${name} lost`)))
            again(index, turn + 1);
          else program.clock.after(20, poll);
        };
        poll();
      };
      for (const index of programs.keys()) again(index, 0);
      for (const member of cluster.members) {
        cluster.run(1_000);
        member.process.crash('host');
        cluster.run(3_000);
        member.process.start();
      }
      const before = rounds;
      programs[3]!.process.crash('process');
      for (const each of checker.holders) if (each.startsWith('d')) checker.holders.delete(each);
      cluster.until('the others go on', () => rounds > before + 20);
      expect(checker.tokens).toEqual([...checker.tokens].sort((x, y) => x - y));
      expect(new Set(checker.tokens).size).toBe(checker.tokens.length);
    },
  );
});

describe('a lock whose holder is cut off together with its coord', () => {
  // The coord keeps answering: briefly while it still trusts its leader, and for the whole
  // partition if it can receive but not send.
  const rows = [2_000, 10_000].flatMap((timeoutMs) =>
    [true, false].flatMap((reads) =>
      [true, false].map((hears) => ({ timeoutMs, reads, hears }) as const),
    ),
  );
  test.each(rows)(
    'is lost before the next contender acquires: $timeoutMs ms, reads $reads, coord receives $hears',
    ({ timeoutMs, reads, hears }) => {
      const { cluster, open } = recipeWorld();
      const { server } = cluster.world;
      const openAt = (name: string, suits: (member: number) => boolean) => {
        for (let each = 1; ; each++) {
          const program = open(`${name}${each}`, { timeoutMs });
          if (suits(program.client.member!)) return program;
          program.client.close();
        }
      };
      const holder = openAt('holder', (member) => member !== cluster.leader()!.id);
      const coord = `coord${holder.client.member}`;
      const next = openAt('next', (member) => member !== holder.client.member);
      const checker = alone();
      checker.enter(holder, 'holder', createLock('/l'));
      cluster.until('it is held', () => checker.log.length > 0);
      checker.enter(next, 'next', createLock('/l'));
      const read = () => {
        holder.client.request('exists', { path: '/l' }, () => undefined);
        holder.clock.after(50, read);
      };
      if (reads) read();
      cluster.run(2_200);
      for (const { process } of [...cluster.members, next]) {
        if (process.name === coord) continue;
        server.block(holder.process.name, process.name);
        server.block(process.name, holder.process.name);
        server.block(coord, process.name);
        if (!hears) server.block(process.name, coord);
      }
      cluster.until('the next holds', () => checker.holders.has('next'), 2 * timeoutMs);
      expect(checker.log).toEqual(['holder held', 'holder lost SESSION_EXPIRED', 'next held']);
    },
  );
});

describe('a read-write lock against three real coords', () => {
  const readersOrWriter = () =>
    new ExclusionChecker((name, inside) =>
      name.startsWith('w') ? inside.size === 0 : ![...inside].some((each) => each.startsWith('w')),
    );

  test('admits readers together and a writer alone, and queues later readers behind a waiting writer', () => {
    const { cluster, open } = recipeWorld();
    const checker = readersOrWriter();
    const enter = (name: string) => {
      const claim = name.startsWith('w') ? createWriteLock('/rw') : createReadLock('/rw');
      const place = checker.enter(open(name), name, claim);
      cluster.run(100);
      return place;
    };
    const [r1, r2, w1, r3, r4, w2] = ['r1', 'r2', 'w1', 'r3', 'r4', 'w2'].map(enter);
    expect(checker.log).toEqual(['r1 held', 'r2 held']);
    r2!.leave();
    cluster.run(100);
    expect(checker.log).toHaveLength(2);
    r1!.leave();
    cluster.run(100);
    expect(checker.log.slice(2)).toEqual(['w1 held']);
    w1!.leave();
    cluster.run(100);
    expect(checker.log.slice(3).sort()).toEqual(['r3 held', 'r4 held']);
    r3!.leave();
    r4!.leave();
    cluster.run(100);
    expect(checker.log.at(-1)).toBe('w2 held');
    w2!.leave();
  });

  test('is released when a writer dies', () => {
    const { cluster, open } = recipeWorld();
    const checker = readersOrWriter();
    const writer = open('w1');
    checker.enter(writer, 'w1', createWriteLock('/rw'));
    cluster.run(100);
    checker.enter(open('r1'), 'r1', createReadLock('/rw'));
    checker.enter(open('r2'), 'r2', createReadLock('/rw'));
    cluster.run(100);
    expect(checker.log).toEqual(['w1 held']);
    writer.process.crash('process');
    checker.holders.delete('w1');
    cluster.until('both read', () => checker.holders.size === 2, 10_000);
  });
});

describe('a contender against a fake quorum', () => {
  function setUp() {
    const world = new VirtualWorld();
    const coord = new FakeCoord(world);
    const checker = alone();
    const program = (name: string) => {
      const ports = world.ports(name);
      const client = new SessionClient(ports, { cluster: 'mz', timeoutMs: 6_000, reopen: true });
      client.open();
      return { client, ...ports };
    };
    return { world, coord, guard: checker, program };
  }

  test('wakes only the successor of the contender that left', () => {
    const { world, guard, program } = setUp();
    const contenders = ['a', 'b', 'c', 'd'].map((name) => {
      const place = guard.enter(program(name), name, createLock('/l'));
      world.run(100);
      return place;
    });
    const reads: string[] = [];
    world.intercept = ({ from, subject }) => {
      if (subject.endsWith('.children')) reads.push(from);
      return 'deliver';
    };
    contenders[0]!.leave();
    world.run(100);
    expect(guard.log).toEqual(['a held', 'b held']);
    expect(reads).toEqual(['b']);
  });

  test('finds its own znode when the create reply was lost', () => {
    const { world, coord, guard, program } = setUp();
    let forgotten = 0;
    coord.forget = (name, request) =>
      name === 'create' && request.ephemeral === true && coord.nodes.has('/l') && forgotten++ === 0
        ? 'REPLY_EXPIRED'
        : undefined;
    guard.enter(program('a'), 'a', createLock('/l'));
    world.run(1_000);
    expect(forgotten).toBeGreaterThan(0);
    expect(guard.log).toEqual(['a held']);
    const made = [...coord.nodes].filter(([path]) => path.startsWith('/l/'));
    expect(made.map(([, { stat }]) => stat.czxid)).toEqual(guard.tokens);
  });

  test('reports an expiry immediately, both while holding and while waiting', () => {
    const { world, coord, guard, program } = setUp();
    const a = program('a');
    const b = program('b');
    guard.enter(a, 'a', createLock('/l'));
    world.run(100);
    guard.enter(b, 'b', createLock('/l'));
    world.run(100);
    coord.expire(b.client.session!);
    world.run(100);
    coord.expire(a.client.session!);
    world.run(100);
    expect(guard.log).toEqual(['a held', 'b lost SESSION_EXPIRED', 'a lost SESSION_EXPIRED']);
  });

  test('is lost when its create is rejected', () => {
    const { world, coord, guard, program } = setUp();
    coord.deny = (name) => (name === 'create' ? 'NO_AUTH' : undefined);
    guard.enter(program('a'), 'a', createLock('/l'));
    world.run(100);
    expect(guard.log).toEqual(['a lost NO_AUTH']);
  });
});
