import { describe, expect, it } from 'vitest';
import type { InspectionEvent } from '../../../protocol/cluster/inspection-api.ts';
import { ReplayBuffer } from './replay-buffer.ts';

let number = 0;
function event(sessionId: string, more: Record<string, unknown> = {}): InspectionEvent {
  number += 1;
  return {
    type: '@xstate.snapshot',
    sessionId,
    id: String(number),
    event: { type: 'GO' },
    snapshot: { status: 'active', value: 'a', since: 1 },
    ...more,
  } as unknown as InspectionEvent;
}
const stopped = { snapshot: { status: 'stopped', value: 'a', since: 1 } };
const done = { snapshot: { status: 'done', value: 'a', since: 1 } };

function createBuffer(events: number, bytes = 1e9, actors = 100) {
  const buffer = new ReplayBuffer({ events, bytes, actors });
  const add = (text: string, given: InspectionEvent) => buffer.add(given, text);
  return { add, texts: () => [...buffer.texts()] };
}

describe('the replay buffer', () => {
  it('keeps the latest events, and the last snapshot of other actors', () => {
    const { add, texts } = createBuffer(2);
    add('a1', event('a'));
    add('a2', event('a'));
    add('b1', event('b'));
    add('c1', event('c'));
    expect(texts()).toEqual(['a2', 'b1', 'c1']);
  });

  it("keeps an actor's definition after its event is evicted", () => {
    const { add, texts } = createBuffer(1);
    add('definition', event('a', { type: '@xstate.actor', definition: '{}' }));
    add('a2', event('a'));
    add('repeated', event('a', { type: '@xstate.actor' }));
    add('b1', event('b'));
    expect(texts()).toEqual(['definition', 'repeated', 'b1']);
  });

  it('removes a stopped actor once its events are evicted', () => {
    const { add, texts } = createBuffer(1);
    add('a1', event('a'));
    add('a2', event('a', stopped));
    expect(texts()).toEqual(['a2']);
    add('b1', event('b'));
    expect(texts()).toEqual(['b1']);
  });

  it('is bounded in bytes', () => {
    const { add, texts } = createBuffer(1000, 25);
    for (let each = 0; each < 10; each += 1) add('0123456789', event('a', stopped));
    expect(texts()).toHaveLength(2);
  });

  it('counts snapshots towards the byte limit, and evicts events, then ended actors, then live ones', () => {
    const { add, texts } = createBuffer(1000, 45);
    add('chart of a.', event('a', { type: '@xstate.actor', definition: '{}' }));
    add('last of a..', event('a'));
    add('last of b..', event('b', done));
    add('last of c..', event('c'));
    expect(texts()).toEqual(['chart of a.', 'last of a..', 'last of b..', 'last of c..']);
    add('last of d..', event('d'));
    expect(texts()).toEqual(['chart of a.', 'last of a..', 'last of c..', 'last of d..']);
    for (let each = 0; each < 100; each += 1) add('other actor', event(`e${each}`));
    expect(texts().join('').length).toBeLessThanOrEqual(45);
    expect(texts()).not.toEqual([]);
  });

  it('is bounded in actors: those that have ended go first', () => {
    const { add, texts } = createBuffer(1, 1e9, 2);
    add('a1', event('a'));
    add('b1', event('b', done));
    add('c1', event('c'));
    add('d1', event('d'));
    expect(texts()).toEqual(['c1', 'd1']);
  });

  it('stays bounded over very many events', () => {
    const { add, texts } = createBuffer(100);
    for (let each = 0; each < 10_000; each += 1) add(String(each), event('a'));
    expect(texts()).toEqual(Array.from({ length: 100 }, (_, each) => String(9_900 + each)));
  });
});
