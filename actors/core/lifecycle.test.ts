import { describe, expect, test } from 'vitest';
import { setup } from 'xstate';
import { FakeClock } from '../testing/fake-clock.ts';
import { Lifecycle } from './lifecycle.ts';

const door = setup({
  types: { events: {} as { type: 'OPENED' } | { type: 'CLOSED' } | { type: 'BROKEN' } },
  actions: { ring: () => undefined, jam: () => undefined },
  delays: { closingDelay: 100 },
}).createMachine({
  id: 'door',
  initial: 'closed',
  states: {
    closed: { on: { OPENED: { target: 'open', actions: 'ring' }, BROKEN: { actions: 'jam' } } },
    open: { on: { CLOSED: 'closed' }, after: { closingDelay: 'closed' } },
  },
});

describe('a lifecycle', () => {
  test('runs the chart, with delays on the Clock port', () => {
    const clock = new FakeClock();
    const rings: string[] = [];
    const lifecycle = new Lifecycle(door.provide({ actions: { ring: () => rings.push('ring') } }), {
      id: 'door.1',
      clock,
    });
    lifecycle.send({ type: 'OPENED' });
    expect([lifecycle.state(), rings]).toEqual(['open', ['ring']]);
    clock.advance(99);
    expect(lifecycle.state()).toBe('open');
    clock.advance(1);
    expect(lifecycle.state()).toBe('closed');
  });

  test('throws for an event that its state does not handle, naming chart, state and event', () => {
    const lifecycle = new Lifecycle(door, { id: 'door.1', clock: new FakeClock() });
    expect(() => lifecycle.send({ type: 'CLOSED' })).toThrow(
      'door.1: event CLOSED is not possible in state "closed"',
    );
    expect(lifecycle.trySend({ type: 'CLOSED' })).toBe(false);
    expect(lifecycle.trySend({ type: 'OPENED' })).toBe(true);
  });

  test('accepts no event in a final state, even one defined at the root', () => {
    const life = setup({ types: { events: {} as { type: 'ENDED' } } }).createMachine({
      id: 'life',
      initial: 'going',
      on: { ENDED: '.over' },
      states: { going: {}, over: { type: 'final' } },
    });
    const lifecycle = new Lifecycle(life, { id: 'life.1', clock: new FakeClock() });
    expect(lifecycle.trySend({ type: 'ENDED' })).toBe(true);
    expect(lifecycle.trySend({ type: 'ENDED' })).toBe(false);
  });

  test('throws what an action threw', () => {
    const jammed = door.provide({
      actions: {
        jam: () => {
          throw new Error('stuck');
        },
      },
    });
    const lifecycle = new Lifecycle(jammed, { id: 'door.1', clock: new FakeClock() });
    expect(() => lifecycle.send({ type: 'BROKEN' })).toThrow('door.1: BROKEN failed: stuck');
  });

  test('resumes from a snapshot', () => {
    const snapshot = door.resolveState({ value: 'open' });
    const lifecycle = new Lifecycle(door, { id: 'door.1', clock: new FakeClock(), snapshot });
    expect(lifecycle.state()).toBe('open');
  });
});
