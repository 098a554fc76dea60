import { beforeEach, describe, expect, it } from 'vitest';
import { VirtualWorld } from '#actors/testing/virtual-world.ts';
import type { InspectionEvent } from '#protocol/cluster/inspection-api.ts';
import { decode, encode } from '#protocol/core/codec.ts';
import { InspectionListener } from './listener.ts';
import { doorMachine, World } from './testing/world.ts';

let world: World;
let heard: string[];
let troubles: (string | undefined)[];
let listener: InspectionListener;
beforeEach(() => {
  world = new World();
  heard = [];
  troubles = [];
  const numbers = [...Array(200).keys()];
  listener = new InspectionListener({
    transport: world.connect(),
    clock: world.clock,
    random: { next: () => 0.5, bytes: (count) => new Uint8Array(count).fill(numbers.shift() ?? 0) },
    cluster: 'mz',
    onEvent: (event) => heard.push(inShort(event)),
    onErrorChange: (message) => troubles.push(message),
  });
});

/** Builds an event as a process would publish it, with some fields overridden. */
function event(fields: object): Uint8Array {
  return Buffer.from(
    JSON.stringify({
      type: '@xstate.actor',
      sessionId: 'master.9',
      process: 'master-9',
      id: 'r-1',
      createdAt: '1',
      snapshot: { status: 'active', value: 'closed', since: 1 },
      ...fields,
    }),
  );
}

function inShort(event: InspectionEvent): string {
  const { type, sessionId, process } = event;
  const state = 'snapshot' in event ? `${event.snapshot.value} ${event.snapshot.status}` : '';
  return `${type.slice('@xstate.'.length)} ${process} ${sessionId} ${state}`;
}

describe('a listener', () => {
  it('renews its lease until it is closed', () => {
    world.door('1');
    listener.watch([{ detail: 'list' }]);
    world.clock.advance(60_000);
    expect(heard).toEqual(['actor master-1 master.1 closed active']);
    expect(world.inspection.active).toBe(true);
    listener.end();
    world.clock.advance(10_000);
    expect(world.inspection.active).toBe(false);
  });

  it('adds and removes targets, and lets unneeded leases expire', () => {
    const doors = [world.door('1'), world.door('2')];
    listener.watch([{ kind: 'master', id: '1' }]);
    world.clock.advance(20);
    listener.watch([{ kind: 'master', id: '2' }]);
    world.clock.advance(11_000);
    expect(heard.splice(0)).toEqual([
      'actor master-1 master.1 closed active',
      'actor master-1 master.2 closed active',
    ]);
    for (const door of doors) door.send({ type: 'KNOCKED' });
    world.clock.advance(1);
    expect(heard).toEqual(['event master-1 master.2 ', 'snapshot master-1 master.2 closed active']);
  });

  it('reports the actors of an unresponsive process as stopped, once', () => {
    const other = world.process('master-2');
    world.door('1', other);
    world.door('2');
    listener.watch([{ detail: 'list' }]);
    world.clock.advance(2_500);
    heard.length = 0;
    other.end();
    world.clock.advance(10_000);
    expect(heard).toEqual(['snapshot master-2 master.1 closed stopped']);
    expect(troubles).toEqual([]);
  });

  it('does not report a finished actor as stopped when its process dies', () => {
    const other = world.process('master-2');
    const door = world.door('1', other);
    world.door('2', other);
    listener.watch([{ detail: 'list' }]);
    world.clock.advance(50);
    door.send({ type: 'BROKEN' });
    world.clock.advance(50);
    expect(heard.splice(0).at(-1)).toBe('snapshot master-2 master.1 broken done');
    other.end();
    world.clock.advance(10_000);
    expect(heard).toEqual(['snapshot master-2 master.2 closed stopped']);
  });

  it('reports the removal of an actor that had already finished', () => {
    const group = { kind: 'master', size: 0, all: () => [], find: () => undefined };
    const entered = world.inspection.registerGroup(group);
    const snapshot = doorMachine.resolveState({ value: 'closed', context: { opened: 0 } });
    const task = { kind: 'master', id: 'x', machine: doorMachine, sinceMs: () => 0 };
    listener.watch([{ detail: 'list' }]);
    world.clock.advance(50);
    entered.added({ ...task, snapshot: () => ({ ...snapshot, status: 'done' }) as never });
    entered.removed({ ...task, snapshot: () => snapshot });
    world.clock.advance(50);
    expect(heard).toEqual([
      'actor master-1 master.x closed done',
      'snapshot master-1 master.x closed stopped',
    ]);
  });

  it('reports the actors of a previous run as stopped, even after a quick restart', () => {
    const former = world.process('master-2');
    world.door('1', former);
    world.door('2', former);
    listener.watch([{ detail: 'list' }]);
    world.clock.advance(1_500);
    heard.length = 0;
    former.end();
    world.door('1', world.process('master-2'));
    world.clock.advance(10_000);
    expect(heard).toEqual([
      'snapshot master-2 master.1 closed stopped',
      'snapshot master-2 master.2 closed stopped',
      'actor master-2 master.1 closed active',
    ]);
  });

  it('also detects a restart from events, which another listener may have triggered', () => {
    const former = world.process('master-2');
    world.door('1', former);
    listener.watch([{ detail: 'list' }]);
    world.clock.advance(1_500);
    heard.length = 0;
    former.end();
    world.door('2', world.process('master-2'));
    world.requestLease({ detail: 'list' });
    world.clock.advance(10);
    expect(heard.filter((line) => line.includes('master-2'))).toEqual([
      'snapshot master-2 master.1 closed stopped',
      'actor master-2 master.2 closed active',
    ]);
    world.clock.advance(5_000);
    expect(heard.filter((line) => line.includes('stopped'))).toHaveLength(1);
  });

  it.each([
    ['another type', Buffer.from('{"type":"@xstate.news"}')],
    ['no snapshot', event({ snapshot: undefined })],
    ['no state', event({ snapshot: { status: 'active', since: 1, value: null } })],
    ['no time', event({ createdAt: 'soon' })],
  ])('drops and reports a message with %s, and continues', (_what, payload) => {
    world.door('1');
    const publisher = world.connect();
    listener.watch([{ detail: 'list' }]);
    publisher.publish('mz.inspect.master.9', payload);
    expect(troubles).toEqual([
      expect.stringMatching(/^an event on mz\.inspect\.master\.9 is malformed and was drop/),
    ]);
    world.clock.advance(2_000);
    expect(troubles.at(-1)).toBeUndefined();
    expect(heard).toEqual(['actor master-1 master.1 closed active']);
    publisher.publish('mz.inspect.master.9', event({}));
    expect(heard.at(-1)).toBe('actor master-9 master.9 closed active');
  });

  it('drops invalid JSON on the event subjects and on its inbox', () => {
    const { transport } = new VirtualWorld().ports('listener');
    transport.isSynchronous = true;
    const told: (string | undefined)[] = [];
    new InspectionListener({
      transport,
      clock: world.clock,
      random: { next: () => 0.5, bytes: (count) => new Uint8Array(count) },
      cluster: 'mz',
      onEvent: () => undefined,
      onErrorChange: (message) => told.push(message),
    });
    const garbage = Buffer.from('{"type":');
    transport.publish('mz.inspect.master.9', garbage);
    const { subject: inbox } = [...transport.registered][1]!;
    transport.publish(inbox, garbage);
    expect(told).toEqual([
      expect.stringMatching(/^an event on mz\.inspect\.master\.9 .* neither JSON nor MessagePack/),
      expect.stringMatching(/^an answer .* neither JSON nor MessagePack/),
    ]);
  });

  it('resyncs when a process that was presumed dead answers again', () => {
    world.door('1');
    listener.watch([{ detail: 'list' }]);
    world.clock.advance(1);
    // The paused process receives nothing for a while.
    world.paused = true;
    world.clock.advance(6_000);
    expect(heard.splice(0).at(-1)).toBe('snapshot master-1 master.1 closed stopped');
    world.paused = false;
    world.clock.advance(5_000);
    expect(heard).toEqual(['actor master-1 master.1 closed active']);
  });

  it('drops a reply without a process name, and an event that is not JSON', () => {
    const other = world.connect();
    other.subscribe('mz.inspect.start', ({ reply }) => other.publish(reply!, Buffer.from('{}')));
    listener.watch([{ detail: 'list' }]);
    expect(troubles).toContainEqual(expect.stringMatching(/^an answer is malformed/));
    other.publish('mz.inspect.master.9', encode(decode(event({})).value, 'msgpack'));
    expect(heard).toEqual([]);
  });

  it("ignores the stop event of an actor's previous process", () => {
    const [former, later] = [world.process('master-2'), world.process('master-3')];
    const group = { kind: 'master', size: 0, all: () => [], find: () => undefined };
    const snapshot = doorMachine.resolveState({ value: 'closed', context: { opened: 0 } });
    const actor = {
      kind: 'master',
      id: 'x',
      machine: doorMachine,
      snapshot: () => snapshot,
      sinceMs: () => 0,
    };
    const [one, two] = [former.registerGroup(group), later.registerGroup(group)];
    listener.watch([{ detail: 'list' }]);
    world.clock.advance(50);
    one.added(actor);
    world.clock.advance(1);
    two.added(actor);
    world.clock.advance(1);
    one.removed(actor);
    world.clock.advance(50);
    expect(heard.filter((line) => line.includes('stopped'))).toEqual([]);
    two.removed(actor);
    world.clock.advance(50);
    expect(heard.filter((line) => line.includes('stopped'))).toHaveLength(1);
  });

  it('reports a lost connection, and resyncs after the reconnect', () => {
    world.door('1');
    listener.watch([{ detail: 'list' }]);
    world.clock.advance(1);
    heard.length = 0;
    world.setConnected(false);
    world.clock.advance(30_000);
    expect(heard).toEqual([]);
    world.setConnected(true);
    world.clock.advance(100);
    expect(troubles).toEqual(['the connection to NATS is lost', undefined]);
    expect(heard[0]).toBe('actor master-1 master.1 closed active');
  });

  it('reports missing replies and rejected requests', () => {
    world.inspection.end();
    listener.watch([{ detail: 'list' }]);
    world.clock.advance(2_500);
    expect(troubles).toEqual([]);
    world.clock.advance(2_500);
    expect(troubles).toEqual(['no process answers inspection requests']);
    const again = new World();
    const refused: (string | undefined)[] = [];
    const wrong = new InspectionListener({
      transport: again.connect(),
      clock: again.clock,
      random: { next: () => 0.5, bytes: (count) => new Uint8Array(count) },
      cluster: 'mz',
      onEvent: () => undefined,
      onErrorChange: (message) => refused.push(message),
    });
    wrong.watch([{ id: 'x' }]);
    expect(refused[0]).toContain('BAD_REQUEST: "id" requires "kind"');
  });
});
