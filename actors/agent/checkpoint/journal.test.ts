import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import type { StatusUpdate } from '#protocol/agents/messages.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import type { AttemptId } from '#protocol/core/ids.ts';
import { Lifetime } from '#simulation/core/lifetime.ts';
import { SeededRandom } from '#simulation/core/random.ts';
import { Scheduler } from '#simulation/core/scheduler.ts';
import { SimulatedDisk } from '#simulation/world/disk.ts';
import { createCipher } from '../../testing/cipher.ts';
import { FakeClock } from '../../testing/fake-clock.ts';
import { FakeStorage } from '../../testing/fake-storage.ts';
import { silentLog } from '../../testing/silent-log.ts';
import { launchMessage } from '../testing/world.ts';
import { frame, readFrames } from './frames.ts';
import { Journal } from './journal.ts';
import { type JournalRecord, replay, toRecords } from './records.ts';

const id = (text: string) => text as AttemptId;
const attempt = (attemptId: string): JournalRecord => ({
  kind: 'launch',
  task: launchMessage(attemptId),
});
const update = (
  attemptId: string,
  number: number,
  state: StatusUpdate['state'],
): JournalRecord => ({
  kind: 'update',
  update: { attemptId: id(attemptId), number, state, atMs: 1 },
});

describe('frames', () => {
  const payload = fc.uint8Array({ minLength: 1, maxLength: 40 });
  const payloads = fc.array(payload, { minLength: 1, maxLength: 8 });

  it('are read as they were written', async () => {
    await fc.assert(
      fc.property(payloads, (written) => {
        const frames = readFrames(Buffer.concat(written.map(frame)));
        expect(frames.payloads.map((bytes) => [...bytes])).toEqual(
          written.map((bytes) => [...bytes]),
        );
        expect(frames.corruptBytes).toBe(0);
      }),
    );
  });

  it('that are cut anywhere lose only the last', async () => {
    await fc.assert(
      fc.property(payloads, fc.nat(), (written, cut) => {
        const whole = written.map(frame);
        const last = whole.at(-1)!;
        const bytes = Buffer.concat(whole);
        const torn = bytes.subarray(0, bytes.length - 1 - (cut % last.length));
        const frames = readFrames(torn);
        expect(frames.payloads).toHaveLength(written.length - 1);
        expect(frames.end).toBe(bytes.length - last.length);
        expect(frames.corruptBytes).toBe(0);
      }),
    );
  });

  it('of which the last ends in zeros are a torn tail, wherever the zeros begin', () => {
    const whole = frame(Buffer.from('whole'));
    const torn = frame(Uint8Array.of(1, 2, 3));
    for (let written = 0; written < torn.length; written++) {
      const bytes = new Uint8Array(whole.length + torn.length);
      bytes.set(whole);
      bytes.set(torn.subarray(0, written), whole.length);
      expect(readFrames(bytes)).toMatchObject({ payloads: [{ length: 5 }], end: whole.length });
    }
  });

  it('after a corrupt one are read, and the corrupt bytes are counted', () => {
    const whole = ['one', 'two', 'three'].map((text) => frame(Buffer.from(text)));
    const bytes = Buffer.concat(whole);
    bytes[whole[0]!.length + 13]! ^= 1;
    const frames = readFrames(bytes);
    expect(frames.payloads.map((payload) => Buffer.from(payload).toString())).toEqual([
      'one',
      'three',
    ]);
    expect(frames.corruptBytes).toBe(whole[1]!.length);
    expect(frames.end).toBe(bytes.length);
  });
});

describe('the replayed state', () => {
  it.each<[string, JournalRecord[], unknown]>([
    ['nothing', [], []],
    ['an order', [attempt('a.1')], [{ updates: [], task: { info: { name: 'test' } } }]],
    [
      'a start',
      [
        attempt('a.1'),
        { kind: 'started', attemptId: id('a.1'), handle: { pid: 5, startedAt: '7' }, atMs: 9 },
      ],
      [{ started: { handle: { pid: 5, startedAt: '7' }, atMs: 9 } }],
    ],
    [
      'acknowledged updates',
      [
        attempt('a.1'),
        update('a.1', 1, 'TASK_RUNNING'),
        update('a.1', 2, 'TASK_FINISHED'),
        { kind: 'acknowledged', attemptId: id('a.1'), number: 1 },
      ],
      [{ updates: [{ number: 2 }], lastUpdate: { number: 2 } }],
    ],
    [
      'an end',
      [attempt('a.1'), attempt('b.1'), { kind: 'forgotten', attemptIds: [id('a.1')] }],
      [{ attemptId: 'b.1' }],
    ],
    [
      'a refusal',
      [{ kind: 'refused', attemptId: id('a.1') }, update('a.1', 1, 'TASK_LOST')],
      [{ task: undefined, updates: [{ number: 1 }] }],
    ],
    ['records without their first', [update('a.1', 1, 'TASK_RUNNING')], []],
  ])('%s', (_what, records, attempts) => {
    expect([...replay(records).attempts.values()]).toMatchObject(attempts as object[]);
  });

  it('is the same after compaction', async () => {
    const record = fc.oneof(
      fc.constantFrom('a.1', 'b.1', 'c.1').map(attempt),
      fc
        .tuple(
          fc.constantFrom('a.1', 'b.1', 'c.1'),
          fc.nat(4),
          fc.constantFrom('TASK_RUNNING' as const, 'TASK_FINISHED' as const),
        )
        .map(([attemptId, number, state]) => update(attemptId, number, state)),
      fc.tuple(fc.constantFrom('a.1', 'b.1'), fc.nat(4)).map(
        ([attemptId, number]): JournalRecord => ({
          kind: 'acknowledged',
          attemptId: id(attemptId),
          number,
        }),
      ),
      fc.constant<JournalRecord>({
        kind: 'stopping',
        attemptId: id('b.1'),
        cause: 'requested',
        graceMs: 4,
      }),
      fc
        .constantFrom('a.1', 'b.1')
        .map((attemptId): JournalRecord => ({ kind: 'forgotten', attemptIds: [id(attemptId)] })),
    );
    await fc.assert(
      fc.property(fc.array(record), (records) => {
        // The numbers increase, as those of real updates do.
        let number = 0;
        const ordered = records.map((each) =>
          each.kind === 'update' ? { ...each, update: { ...each.update, number: ++number } } : each,
        );
        const once = replay(ordered);
        const rebuilt = replay([...once.attempts.values()].flatMap(toRecords));
        expect([...rebuilt.attempts]).toEqual([...once.attempts]);
      }),
    );
  });
});

describe('the journal', () => {
  function open(storage: FakeStorage, compactBytes = 1000): Journal {
    return new Journal(storage, silentLog, { cipher: createCipher(), compactBytes });
  }

  it('appends once per turn, and calls back when the records are durable', () => {
    const clock = new FakeClock();
    const storage = new FakeStorage(clock);
    const journal = open(storage);
    journal.recover();
    const saved: string[] = [];
    journal.add(attempt('a.1'), () => saved.push('a'));
    journal.add(attempt('b.1'), () => saved.push('b'));
    journal.commit();
    expect(saved).toEqual([]);
    clock.advance(10);
    expect(saved).toEqual(['a', 'b']);
    expect(storage.done).toBe(1);
  });

  it('buffers records without a callback until a forced commit', () => {
    const clock = new FakeClock();
    const storage = new FakeStorage(clock);
    const journal = open(storage);
    journal.add({ kind: 'forgotten', attemptIds: [id('a.1')] });
    journal.commit();
    clock.advance(10);
    expect(storage.done).toBe(0);
    journal.commit(true);
    clock.advance(10);
    expect(storage.done).toBe(1);
  });

  it('is compacted when it has grown, and not again immediately', () => {
    const clock = new FakeClock();
    const storage = new FakeStorage(clock);
    const journal = open(storage);
    journal.recover();
    for (let count = 0; count < 10; count++) journal.add(attempt(`t${count}.1`), () => undefined);
    journal.commit();
    expect(journal.wantsCompaction).toBe(true);
    journal.compact([attempt('t9.1')]);
    expect(journal.wantsCompaction).toBe(false);
    clock.advance(10);
    const next = open(storage);
    expect([...next.recover().attempts.keys()]).toEqual(['t9.1']);
  });

  it('truncates a torn tail, and appends after the last valid record', () => {
    const clock = new FakeClock();
    const storage = new FakeStorage(clock);
    const journal = open(storage);
    journal.add(attempt('a.1'), () => undefined);
    journal.add(attempt('b.1'), () => undefined);
    journal.commit();
    clock.advance(10);
    const content = storage.files.get('attempts.journal')!;
    storage.files.set('attempts.journal', content.slice(0, content.length - 3));
    const next = open(storage);
    expect([...next.recover().attempts.keys()]).toEqual(['a.1']);
    next.add(attempt('c.1'), () => undefined);
    next.commit();
    clock.advance(10);
    expect([...open(storage).recover().attempts.keys()]).toEqual(['a.1', 'c.1']);
  });

  it('logs an error for corruption in the middle, and keeps the other records', () => {
    const clock = new FakeClock();
    const storage = new FakeStorage(clock);
    const journal = open(storage);
    for (const name of ['a.1', 'b.1', 'c.1']) {
      journal.add(attempt(name), () => undefined);
      journal.commit();
      clock.advance(10);
    }
    const content = storage.files.get('attempts.journal')!;
    content[Math.floor(content.length / 2)]! ^= 0xff;
    const errors: unknown[] = [];
    const log = { ...silentLog, error: (message: string) => errors.push(message) };
    const next = new Journal(storage, log, { cipher: createCipher(), compactBytes: 1000 });
    expect([...next.recover().attempts.keys()]).toEqual(['a.1', 'c.1']);
    expect(errors).toEqual(['journal is corrupt: attempts may be missing']);
  });

  it('makes the recovered records durable, even if the previous run ended with a failed sync', () => {
    let recovered = 0;
    for (let seed = 0; seed < 60; seed++) {
      const scheduler = new Scheduler();
      const disk = new SimulatedDisk(scheduler, new SeededRandom(seed));
      const attached = () => {
        const journal = new Journal(disk.attach(new Lifetime('agent')), silentLog, {
          cipher: createCipher(),
          compactBytes: 100_000,
        });
        return { journal, found: [...journal.recover().attempts.keys()] };
      };
      const { journal } = attached();
      journal.add(attempt('a.1'), () => undefined);
      journal.commit();
      scheduler.runUntil(1_000_000);
      disk.failNext = 'DISK_FAILED';
      journal.add(attempt('b.1'), () => undefined);
      journal.add({ kind: 'forgotten', attemptIds: [id('a.1')] });
      journal.commit();
      expect(() => scheduler.runUntil(2_000_000)).toThrow(MesozooError);
      disk.crash('process');
      const { found } = attached();
      if (found.includes('b.1' as AttemptId)) recovered++;
      disk.crash('host');
      expect(attached().found).toEqual(found);
    }
    // The failed sync may have left any prefix.
    expect(recovered).toBeGreaterThan(5);
    expect(recovered).toBeLessThan(55);
  });

  it('stops the agent when the disk fails', () => {
    const clock = new FakeClock();
    const storage = new FakeStorage(clock);
    storage.append = (_name, _pieces, saved) =>
      clock.soon(() =>
        (saved as (failure: unknown) => void)({ code: 'DISK_FULL', message: 'no space left' }),
      );
    const journal = open(storage);
    let isConfirmed = false;
    journal.add(attempt('a.1'), () => {
      isConfirmed = true;
    });
    journal.commit();
    expect(() => clock.advance(10)).toThrow(new MesozooError('DISK_FULL', 'no space left'));
    expect(isConfirmed).toBe(false);
  });
});
