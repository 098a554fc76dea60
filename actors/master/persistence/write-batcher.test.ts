/** The changes of a turn become multis, and effects wait for their commit. */
import { describe, expect, test } from 'vitest';
import { MesozooError } from '#protocol/core/errors.ts';
import { limits } from '#protocol/core/limits.ts';
import { BATCHED_MULTI_BYTES } from '#protocol/nats/payload-sizes.ts';
import type { CoordClient, Result } from '../../client/contract.ts';
import type { Write, WriteGroup } from '../../client/system/bundled-framework.ts';
import { splitIntoMultis, WriteBatcher } from './write-batcher.ts';

const set = (path: string, bytes = 0): Write => ({ op: 'set', path, data: new Uint8Array(bytes) });

/** Unless it `isNew`, the batcher has committed one multi, which has left the version 7. */
function started({ isNew = false } = {}) {
  const sent: { operations: readonly Write[]; answer: (answer: Result<never>) => void }[] = [];
  const failures: string[] = [];
  const client = {
    request: (_: string, request: { operations: Write[] }, answer: (a: Result<never>) => void) =>
      sent.push({ operations: request.operations, answer }),
  } as unknown as CoordClient;
  const writes = new WriteBatcher(client, '/mesos/candidate', (error) => failures.push(error.code));
  const effects: string[] = [];
  const addEffect = (word: string) => writes.afterCommit(() => effects.push(word));
  const decide = (index: number, version = 7) =>
    sent[index]!.answer({
      ok: true,
      value: { results: [{}, { op: 'set', stat: { version } }] } as never,
    });
  const refuse = (index: number) =>
    sent[index]!.answer({ ok: false, error: new MesozooError('NO_NODE') });
  if (!isNew) {
    writes.send([[set('/first')]]);
    decide(0);
    sent.length = 0;
  }
  return { writes, sent, effects, addEffect, decide, refuse, failures };
}

describe('writes', () => {
  test('each multi begins with a check of the candidate', () => {
    const { writes, sent } = started();
    writes.send([[set('/a'), set('/b')], [set('/c')]]);
    expect(sent.map(({ operations }) => operations.map(({ op, path }) => `${op} ${path}`))).toEqual(
      [['check /mesos/candidate', 'set /mesozoo/frameworks', 'set /a', 'set /b', 'set /c']],
    );
  });

  test('effects wait until all earlier writes are committed, whatever the order of the replies', () => {
    const { writes, effects, addEffect, decide } = started();
    addEffect('1');
    writes.send([[set('/a')]]);
    addEffect('2');
    writes.send([]);
    addEffect('3');
    writes.send([[set('/b')]]);
    decide(1);
    expect(effects).toEqual([]);
    decide(0);
    expect(effects).toEqual(['1', '2', '3']);
  });

  test('a multi is pipelined only if it can expect the version that its predecessor leaves', () => {
    const { writes, sent, decide } = started({ isNew: true });
    const listVersions = () =>
      sent.map(({ operations }) => (operations[1] as { version: number }).version);
    const highest = 2 ** 31 - 1;
    for (const path of ['/a', '/b', '/c', '/d']) writes.send([[set(path)]]);
    expect(listVersions()).toEqual([-1]);
    decide(0, highest - 1);
    expect(listVersions()).toEqual([-1, highest - 1, highest]);
    decide(1);
    expect(sent).toHaveLength(3);
    decide(2);
    expect(listVersions().at(-1)).toBe(-1);
  });

  test.each([
    ['at once', { isNew: false, operations: 1, replies: 0, version: 8 }],
    ['behind its last multi', { isNew: false, operations: 2500, replies: 2, version: 10 }],
    ['once its version is known', { isNew: true, operations: 1, replies: 1, version: 7 }],
  ])('a dependent write follows a batch %s', (_, { isNew, operations, replies, version }) => {
    const { writes, decide } = started({ isNew });
    const guards: Write[] = [];
    writes.afterSend((given) => guards.push(...given));
    writes.send(Array(operations).fill([set('/a')]));
    for (let index = 0; index < replies; index++) {
      expect(guards).toEqual([]);
      decide(index);
    }
    expect(guards).toEqual([
      { op: 'check', path: '/mesos/candidate', version: -1 },
      { op: 'check', path: '/mesozoo/frameworks', version },
    ]);
  });

  test('with nothing to write and nothing in flight, effects run at once', () => {
    const { writes, effects, addEffect, sent } = started();
    addEffect('now');
    writes.send([]);
    expect(effects).toEqual(['now']);
    expect(sent).toEqual([]);
  });

  test('a failed write is reported once, and no later effect runs', () => {
    const { writes, effects, addEffect, decide, refuse, failures } = started();
    addEffect('1');
    writes.send([[set('/a')]]);
    addEffect('2');
    writes.send([[set('/b')]]);
    refuse(0);
    decide(1);
    expect(effects).toEqual([]);
    expect(failures).toEqual(['NO_NODE']);
  });

  test('a very large batch is sent a few multis at a time, and its effects run when all are committed', () => {
    const { writes, sent, effects, addEffect, decide } = started();
    addEffect('all');
    writes.send(Array.from({ length: 20_000 }, (_, index) => [set(`/${index}`)]));
    addEffect('next');
    expect(writes.canSend()).toBe(false);
    expect(sent).toHaveLength(2);
    for (let index = 0; index < sent.length; index++) decide(index);
    expect(sent).toHaveLength(21);
    expect(effects).toEqual(['all']);
    writes.send([]);
    expect(effects).toEqual(['all', 'next']);
  });

  test('one multi may be in flight, and a second only if it is large enough', () => {
    const { writes, decide } = started();
    const gather = (count: number) => {
      for (let effect = 0; effect < count; effect++) writes.afterCommit(() => undefined);
    };
    writes.send([[set('/first')]]);
    gather(10);
    expect(writes.canSend()).toBe(false);
    gather(1000);
    expect(writes.canSend()).toBe(true);
    writes.send([[set('/second')]]);
    gather(1000);
    expect(writes.canSend()).toBe(false);
    decide(0);
    expect(writes.canSend()).toBe(true);
  });
});

describe('cut', () => {
  const groups = (count: number, size: number, bytes = 0): WriteGroup[] =>
    Array.from({ length: count }, () => Array.from({ length: size }, () => set('/x', bytes)));
  test.each([
    ['nothing', groups(0, 1), []],
    ['one turn', groups(3, 2), [6]],
    ['as many as fit beside the guards', groups(limits.multiOperations - 2, 1), [998]],
    ['one more', groups(limits.multiOperations - 1, 1), [998, 1]],
    ['groups stay whole', groups(500, 2), [998, 2]],
    ['bytes', groups(3, 1, Math.floor(BATCHED_MULTI_BYTES * 0.4)), [2, 1]],
    ['text counts as UTF-8', Array(2).fill([{ ...set('/x'), data: '€'.repeat(200_000) }]), [1, 1]],
  ])('%s', (_, given, expected) => {
    expect([...splitIntoMultis(given)].map((operations) => operations.length)).toEqual(expected);
  });
});
