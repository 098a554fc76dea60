import { describe, expect, it } from 'vitest';
import type { InspectedActor } from '#actors/ports/inspection.ts';
import { limits } from '#protocol/core/limits.ts';
import { doorMachine, World } from './testing/world.ts';

const START_MS = new World().clock.wallMs();

describe('a lease', () => {
  it('starts with a snapshot, and sends each transition after its event', () => {
    const world = new World();
    const door = world.door('1');
    expect(world.requestLease({})).toEqual({
      process: 'master-1',
      runId: START_MS.toString(36),
      leaseMs: 10_000,
      actors: 1,
    });
    world.clock.advance(5);
    door.send({ type: 'OPENED', by: 'wind' });
    world.clock.advance(1);
    const [beginning, event, snapshot] = world.received;
    expect(world.subjects).toEqual(Array(3).fill('mz.inspect.master.1'));
    expect(beginning).toMatchObject({
      type: '@xstate.actor',
      sessionId: 'master.1',
      snapshot: {
        status: 'active',
        value: 'closed',
        since: START_MS,
        context: { opened: 0 },
        tags: [],
      },
      process: 'master-1',
      createdAt: String(START_MS),
    });
    expect(JSON.parse((beginning as { definition: string }).definition)).toMatchObject({
      id: 'door',
      states: { open: { after: { closingDelay: 'closed' } } },
    });
    expect(event).toMatchObject({ type: '@xstate.event', event: { type: 'OPENED', by: 'wind' } });
    expect(snapshot).toMatchObject({
      type: '@xstate.snapshot',
      event: { type: 'OPENED', by: 'wind' },
      snapshot: { value: { open: 'ajar' }, tags: ['draughty'], since: START_MS + 5 },
    });
  });

  it('reports delayed transitions with the name of the delay', () => {
    const world = new World();
    const door = world.door('1');
    world.requestLease({});
    door.send({ type: 'OPENED' });
    world.clock.advance(101);
    expect(world.received.at(-1)).toMatchObject({
      delay: 'closingDelay',
      event: { type: 'xstate.after.closingDelay.door.open' },
      snapshot: { value: 'closed' },
    });
  });

  it('in list detail has no definition, context or payload', () => {
    const world = new World();
    const door = world.door('1');
    world.requestLease({ detail: 'list' });
    world.clock.advance(1);
    door.send({ type: 'OPENED', by: 'wind' });
    world.clock.advance(1);
    expect(world.received.map((event) => ('snapshot' in event ? event.snapshot : event))).toEqual([
      { status: 'active', value: 'closed', since: START_MS },
      { status: 'active', value: { open: 'ajar' }, since: START_MS + 1 },
    ]);
    expect(world.received[1]).toMatchObject({ event: { type: 'OPENED' } });
    expect(JSON.stringify(world.received)).not.toMatch(/definition|wind|context/);
  });

  it.each([
    [{ kind: 'master', id: '1' }, 1, ['actor master.1 closed']],
    [{ kind: 'master' }, 2, ['actor master.1 closed', 'actor master.2 closed']],
    [{ kind: 'master', id: '3' }, 0, []],
    [{ kind: 'agent' }, 0, []],
  ])('for %j covers no other actors', (request, actors, told) => {
    const world = new World();
    const doors = [world.door('1'), world.door('2')];
    expect(world.requestLease(request)).toMatchObject({ actors });
    world.clock.advance(1);
    expect(world.takeSummaries()).toEqual(told);
    for (const door of doors) door.send({ type: 'KNOCKED' });
    world.clock.advance(1);
    expect(world.takeSummaries()).toHaveLength(2 * told.length);
  });

  it('expires unless renewed, and a renewal sends no new snapshots', () => {
    const world = new World();
    const door = world.door('1');
    const request = { kind: 'master', lease: 'mine' };
    world.requestLease(request);
    world.clock.advance(9_000);
    expect(world.takeSummaries()).toEqual(['actor master.1 closed']);
    world.requestLease(request);
    world.clock.advance(9_000);
    expect(world.inspection.active).toBe(true);
    door.send({ type: 'KNOCKED' });
    world.clock.advance(1);
    expect(world.takeSummaries()).toEqual(['event master.1 KNOCKED', 'snapshot master.1 closed']);
    world.clock.advance(1_000);
    expect(world.inspection.active).toBe(false);
    door.send({ type: 'KNOCKED' });
    world.clock.advance(1);
    expect(world.takeSummaries()).toEqual([]);
  });

  it('without an id resends the snapshots on each request', () => {
    const world = new World();
    world.door('1');
    for (let time = 0; time < 3; time += 1) {
      world.requestLease({});
      world.clock.advance(20);
    }
    expect(world.takeSummaries()).toEqual(Array(3).fill('actor master.1 closed'));
  });

  it('covers actors that are added later, and reports their removal', () => {
    const world = new World();
    world.requestLease({ detail: 'list' });
    world.clock.advance(1);
    const [broken, stopped] = [world.door('1'), world.door('2')];
    broken.send({ type: 'BROKEN' });
    stopped.stop();
    world.clock.advance(1);
    expect(world.takeSummaries()).toEqual([
      'actor master.1 closed',
      'actor master.2 closed',
      'snapshot master.1 broken done',
      'snapshot master.2 closed stopped',
    ]);
    expect(world.requestLease({ detail: 'list' })).toMatchObject({ actors: 0 });
  });

  it('in full detail for one actor and list detail for all gives each the higher detail', () => {
    const world = new World();
    const doors = [world.door('1'), world.door('2')];
    world.requestLease({ detail: 'list', lease: 'a' });
    world.requestLease({ kind: 'master', id: '2', lease: 'b' });
    world.clock.advance(20);
    world.takeSummaries();
    for (const door of doors) door.send({ type: 'KNOCKED' });
    world.clock.advance(1);
    expect(world.takeSummaries()).toEqual([
      'snapshot master.1 closed',
      'event master.2 KNOCKED',
      'snapshot master.2 closed',
    ]);
  });

  it('resends the snapshots after a reconnect, because events were lost', () => {
    const world = new World();
    const door = world.door('1');
    world.requestLease({ detail: 'list' });
    world.clock.advance(1);
    world.takeSummaries();
    world.setConnected(false);
    door.send({ type: 'OPENED' });
    world.clock.advance(1);
    world.setConnected(true);
    world.clock.advance(1);
    expect(world.takeSummaries()).toEqual(['actor master.1 {"open":"ajar"}']);
  });
});

describe('a request', () => {
  it.each([
    [{ kinds: 'master' }, 'UNKNOWN_FIELD', 'unknown field "kinds"'],
    [{ kind: 'nothing' }, 'BAD_REQUEST', 'the field "kind" is not valid'],
    [{ id: '1' }, 'BAD_REQUEST', '"id" requires "kind"'],
    [{ kind: 'master', id: '' }, 'BAD_REQUEST', 'the field "id" is not valid'],
    [{ detail: 'all' }, 'BAD_REQUEST', 'the field "detail" is not valid'],
    [{ lease: 'a b' }, 'BAD_REQUEST', 'the field "lease" is not valid'],
    [{ id: 'x'.repeat(5000) }, 'PAYLOAD_TOO_LARGE', 'the request has'],
    [Buffer.from('{"kind'), 'BAD_REQUEST', 'neither JSON nor MessagePack'],
    [Buffer.from([0xde, 0xff]), 'BAD_REQUEST', 'neither JSON nor MessagePack'],
  ])('that is invalid is rejected, case %$', (request, code, message) => {
    const world = new World();
    const { error } = world.requestLease(request) as { error: { code: string; message: string } };
    expect(error).toMatchObject({ code, definite: true });
    expect(error.message).toContain(message);
    expect(world.inspection.active).toBe(false);
  });

  it('beyond the lease limit is rejected until other leases expire', () => {
    const world = new World();
    const answers = [];
    for (let lease = 0; lease < 1000; lease += 1)
      answers.push(world.requestLease({ lease: `l${lease}` }));
    expect(answers.filter((answer) => 'error' in answer)).toHaveLength(1000 - limits.inspectLeases);
    expect(answers.at(-1)).toMatchObject({ error: { code: 'TOO_MANY_REQUESTS' } });
    world.clock.advance(limits.inspectLeaseMs);
    expect(world.requestLease({ lease: 'l999' })).toMatchObject({ actors: 0 });
  });

  it('repeated many times at once causes two scans, not a thousand', () => {
    const world = new World();
    world.door('1');
    for (let lease = 0; lease < limits.inspectLeases; lease += 1)
      world.requestLease({ lease: `l${lease}`, detail: 'list' });
    world.clock.advance(100);
    expect(world.takeSummaries()).toEqual(Array(2).fill('actor master.1 closed'));
  });
});

describe('a very large group', () => {
  const doorAt = (id: string, value: 'open' | 'closed' = 'closed'): InspectedActor => ({
    kind: 'task',
    id,
    machine: doorMachine,
    snapshot: () => doorMachine.resolveState({ value, context: { opened: 0 } }),
    sinceMs: () => 7,
  });
  const groupOf = (count: number) => ({
    kind: 'task',
    size: count,
    *all() {
      for (let each = 0; each < count; each += 1) yield doorAt(String(each));
    },
    find: (id: string) => (Number(id) < count ? doorAt(id) : undefined),
  });

  it('is sent in pages, with pauses between them', () => {
    const world = new World();
    world.inspection.registerGroup(groupOf(10_000));
    expect(world.requestLease({ detail: 'list' })).toMatchObject({ actors: 10_000 });
    const pages: number[] = [];
    while (pages.length < 100) {
      world.clock.advance(10);
      pages.push(world.received.splice(0).length);
    }
    expect(Math.max(...pages)).toBeLessThanOrEqual(400);
    expect(pages.reduce((sum, page) => sum + page, 0)).toBe(10_000);
    expect(pages.indexOf(0)).toBeLessThan(60);
  });

  it('sends an unlisted actor only for a lease that names it', () => {
    const world = new World();
    const call = { ...doorAt('7', 'open'), isUnlisted: true };
    const group = { kind: 'task', size: 1, all: () => [call], find: () => call };
    const entered = world.inspection.registerGroup(group);
    world.requestLease({ detail: 'list' });
    world.requestLease({ kind: 'task' });
    entered.changed(call, { type: 'OPENED' });
    world.clock.advance(100);
    expect(world.takeSummaries()).toEqual([]);
    world.requestLease({ kind: 'task', id: '7', detail: 'list' });
    world.clock.advance(100);
    entered.changed(call, { type: 'OPENED' });
    world.clock.advance(100);
    expect(world.takeSummaries()).toEqual([
      'actor task.7 {"open":"ajar"}',
      'snapshot task.7 {"open":"ajar"}',
    ]);
  });

  it('sends an actor immediately and once if it changes before its page or is requested by id', () => {
    const world = new World();
    const entered = world.inspection.registerGroup(groupOf(1000));
    world.requestLease({ detail: 'list' });
    world.clock.advance(1);
    world.takeSummaries();
    entered.changed(doorAt('999', 'open'), { type: 'OPENED' });
    world.clock.advance(1000);
    const told = world.takeSummaries().filter((line) => line.includes('task.999'));
    expect(told).toEqual(['actor task.999 {"open":"ajar"}', 'snapshot task.999 {"open":"ajar"}']);
    world.requestLease({ kind: 'task', id: '17' });
    world.clock.advance(1);
    expect(world.takeSummaries()).toEqual(['actor task.17 closed']);
  });

  it('reports added and removed actors', () => {
    const world = new World();
    const entered = world.inspection.registerGroup(groupOf(0));
    world.requestLease({ kind: 'task', detail: 'list' });
    entered.added(doorAt('new'));
    entered.removed(doorAt('old'));
    world.clock.advance(1);
    expect(world.takeSummaries()).toEqual([
      'actor task.new closed',
      'snapshot task.old closed stopped',
    ]);
  });

  it('that overflows the outbox drops events, reports their number, and resyncs', () => {
    const world = new World();
    const entered = world.inspection.registerGroup(groupOf(3));
    world.requestLease({ detail: 'list' });
    world.clock.advance(1);
    world.received.length = 0;
    for (let each = 0; each <= limits.inspectWaiting; each += 1)
      entered.changed(doorAt('1'), { type: 'KNOCKED' });
    world.clock.advance(100);
    expect(world.received).toHaveLength(3);
    expect(world.received[0]).toMatchObject({
      type: '@xstate.actor',
      dropped: limits.inspectWaiting + 1,
    });
  });

  it('that cannot be published suspends inspection for a minute without crashing the process', () => {
    const world = new World();
    const entered = world.inspection.registerGroup(groupOf(0));
    world.requestLease({});
    const snapshot = {
      get context() {
        throw new Error('broken');
      },
      tags: [],
    };
    entered.added({ ...doorAt('1'), snapshot: () => snapshot as never });
    world.clock.advance(1);
    expect(world.errors).toEqual([new Error('broken')]);
    expect(world.inspection.active).toBe(false);
    world.clock.advance(59_000);
    expect(world.requestLease({})).toMatchObject({ process: 'master-1', actors: 0 });
    expect(world.inspection.active).toBe(false);
    world.clock.advance(1_000);
    world.requestLease({});
    expect(world.inspection.active).toBe(true);
  });
});
