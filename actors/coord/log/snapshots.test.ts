import { crc32 } from 'node:zlib';
import { describe, expect, it } from 'vitest';
import { pack } from '#protocol/core/codec.ts';
import { formatVersions } from '#protocol/core/formats.ts';
import { FakeClock } from '../../testing/fake-clock.ts';
import { FakeStorage } from '../../testing/fake-storage.ts';
import { silentLog } from '../../testing/silent-log.ts';
import type { SnapshotRead } from '../peers/peer-messages.ts';
import { PIECE_BYTES, readPieces, SnapshotFetch } from '../replication/snapshot-transfer.ts';
import { ballot, member, slot } from '../testing/open-log.ts';
import type { SnapshotReader } from '../znodes/model/contract.ts';
import { znodeStates } from '../znodes/state-machine.ts';
import { encodeRecords, recordKinds } from './records.ts';
import {
  FETCHED_FILE,
  listSnapshots,
  pruneSnapshots,
  removePartialSnapshot,
  SnapshotWriter,
  snapshotChunks,
  snapshotName,
} from './snapshots.ts';

function createReader(at: number, chunks: readonly Uint8Array[]): SnapshotReader {
  const left = [...chunks];
  return { slot: slot(at), next: () => left.shift(), cancel: () => left.splice(0) };
}

function write(storage: FakeStorage, at: number, chunks: readonly Uint8Array[]): void {
  const clock = new FakeClock();
  let done = false;
  const writer = new SnapshotWriter({
    storage,
    clock,
    reader: createReader(at, chunks),
    promised: ballot(513),
    clusterId: 'test',
    pauseMs: () => 1,
    done: () => {
      done = true;
    },
  });
  writer.start();
  for (let turns = 0; !done && turns < 1000; turns++) {
    storage.settle();
    clock.advance(1);
  }
  expect(done).toBe(true);
}

/** Reads the whole file, so that any damage is detected. */
function* restoreNothing<End>(steps: Generator<Uint8Array, End>): Generator<void, End> {
  let step = steps.next();
  for (; step.done !== true; step = steps.next()) yield;
  return step.value;
}

function readWhole(storage: FakeStorage, name: string, at: number) {
  const reading = snapshotChunks(storage, name, slot(at));
  const chunks: Uint8Array[] = [];
  for (;;) {
    const next = reading.next();
    if (next.done === true) return { chunks, head: next.value };
    chunks.push(next.value);
  }
}

const createChunks = (count: number, bytes: number) =>
  Array.from({ length: count }, (_, index) => new Uint8Array(bytes).fill(index + 1));

describe('a snapshot file', () => {
  it('returns its chunks in order, whatever their number', () => {
    for (const count of [0, 1, 2, 7]) {
      const storage = new FakeStorage();
      const chunks = createChunks(count, 200_000);
      write(storage, 5, chunks);
      const name = snapshotName(slot(5));
      const reading = readWhole(storage, name, 5);
      expect(reading.head).toMatchObject({ promised: 513, clusterId: 'test' });
      expect(reading.chunks.map((one) => one[0])).toEqual(chunks.map((one) => one[0]));
    }
  });

  it('is refused if the digest in its end record does not match, or its format is newer', () => {
    const chunk = new Uint8Array(100).fill(7);
    const reading = (digest: string, format: number = formatVersions.coordFiles) => {
      const storage = new FakeStorage();
      const records = [
        { kind: recordKinds.snapshotHead, payload: pack([format, 'test']) },
        { kind: recordKinds.snapshotChunk, payload: chunk },
        { kind: recordKinds.snapshotEnd, payload: pack([1, digest]) },
      ].map((record) => ({ ...record, slot: slot(5), ballot: 0 }));
      storage.append(snapshotName(slot(5)), encodeRecords(5, records), () => undefined);
      storage.settle();
      return readWhole(storage, snapshotName(slot(5)), 5).chunks;
    };
    const digest = crc32(chunk).toString(16).padStart(8, '0');
    expect(reading(digest).map((one) => [...one])).toEqual([[...chunk]]);
    expect(() => reading(digest.replace(/./, 'x'))).toThrow(/digest/);
    expect(() => reading(digest, formatVersions.coordFiles + 1)).toThrow('upgrade mesozoo');
  });

  it('gets its name only when complete, and leaves nothing behind when interrupted', () => {
    const storage = new FakeStorage();
    const clock = new FakeClock();
    const options = { storage, clock, promised: ballot(1), clusterId: 'test', pauseMs: () => 1 };
    const reader = createReader(5, createChunks(3, 10));
    new SnapshotWriter({ ...options, reader, done: () => undefined }).start();
    storage.settle();
    clock.advance(1);
    storage.settle();
    expect(storage.list().length).toBe(0);
    // An interrupted transfer does leave a file behind.
    storage.files.set('snapshot.fetched', new Uint8Array(1));
    removePartialSnapshot(storage);
    storage.settle();
    expect(storage.list().length).toBe(0);
  });

  it.each([0, 1, 2, 3, 4])(
    'is neither published nor continued when cancelled before write %i is on disk',
    (writes) => {
      const storage = new FakeStorage();
      const clock = new FakeClock();
      const done: number[] = [];
      const writer = new SnapshotWriter({
        storage,
        clock,
        promised: ballot(1),
        clusterId: 'test',
        pauseMs: () => 1,
        reader: createReader(5, createChunks(2, 10)),
        done: (at) => done.push(at),
      });
      writer.start();
      // Head, two chunks, end record, and the rename.
      for (let count = 0; count < writes; count++) {
        storage.settleOne();
        clock.advance(1);
      }
      expect(storage.waitingCount).toBeGreaterThan(0);
      writer.cancel();
      for (let turns = 0; turns < 10; turns++) {
        storage.settle();
        clock.advance(1);
      }
      expect(done).toEqual([]);
      expect(storage.openDrafts).toBe(0);
      // Only the last write publishes the file, which is then complete.
      for (const { slot: at } of listSnapshots(storage)) {
        expect(writes).toBe(4);
        const name = snapshotName(at);
        expect(readWhole(storage, name, at).chunks).toHaveLength(2);
      }
    },
  );

  it('is invalid with any byte changed, or when truncated', () => {
    const storage = new FakeStorage();
    write(storage, 5, createChunks(2, 40));
    const name = snapshotName(slot(5));
    const whole = storage.read(name);
    const check = (content: Uint8Array) => {
      const other = new FakeStorage();
      other.files.set(name, content);
      expect(() => readWhole(other, name, 5)).toThrow(
        expect.objectContaining({ code: 'LOG_DAMAGED' }),
      );
    };
    for (let offset = 0; offset < whole.length; offset++) {
      const corrupted = whole.slice();
      corrupted[offset]! ^= 1;
      check(corrupted);
      check(whole.slice(0, offset));
    }
  });

  it('of another slot is rejected', () => {
    const storage = new FakeStorage();
    write(storage, 5, []);
    storage.files.set(snapshotName(slot(6)), storage.read(snapshotName(slot(5))));
    expect(() => readWhole(storage, snapshotName(slot(6)), 6)).toThrow(/damaged/);
  });

  it('is kept with the previous one, and the log is needed from that one on', () => {
    const storage = new FakeStorage();
    write(storage, 5, []);
    expect(pruneSnapshots(storage)).toBe(0);
    write(storage, 9, []);
    expect(pruneSnapshots(storage)).toBe(5);
    write(storage, 12, []);
    expect(pruneSnapshots(storage)).toBe(9);
    storage.settle();
    expect(listSnapshots(storage).map((file) => file.slot)).toEqual([9, 12]);
  });
});

describe('a transfer', () => {
  /** Runs a transfer from a sender to a receiver; `lose` selects the pieces to drop. */
  function transfer(
    source: FakeStorage,
    options: { lose?: (count: number) => boolean; messageBytesMax?: number } = {},
  ) {
    const storage = new FakeStorage();
    const clock = new FakeClock();
    const asked: SnapshotRead[] = [];
    let done: { slot: number | undefined } | undefined;
    const fetch = new SnapshotFetch({
      storage,
      clock,
      log: silentLog,
      member: member(1),
      from: member(2),
      above: slot(3),
      timeoutMs: 100,
      send: (_, read) => asked.push(read),
      *restore(name, at) {
        const head = yield* restoreNothing(snapshotChunks(storage, name, at));
        return { head, state: znodeStates.empty({ members: [] }) };
      },
      done: (fetched) => {
        done = { slot: fetched?.head.slot };
      },
    });
    let pieces = 0;
    let largest = 0;
    let answered = 0;
    const turn = () => {
      if (answered < asked.length) {
        const read = asked[answered]!;
        answered += 1;
        for (const piece of readPieces(source, member(2), read, options.messageBytesMax ?? 1e6)) {
          pieces += 1;
          largest = Math.max(largest, piece.bytes.length);
          if (options.lose?.(pieces) !== true) fetch.onPiece(piece);
        }
      }
      storage.settle();
    };
    fetch.start();
    const run = (turns = 200) => {
      for (let count = 0; done === undefined && count < turns; count++) {
        turn();
        if (answered === asked.length) clock.advance(20);
      }
    };
    return { storage, asked, run, outcome: () => done, largest: () => largest };
  }

  const large = () => {
    const source = new FakeStorage();
    write(source, 7, createChunks(30, 100_000));
    return source;
  };

  it.each([
    ['nothing lost', () => false],
    ['every third piece lost', (count: number) => count % 3 === 0],
    ['the first four lost', (count: number) => count <= 4],
  ])('delivers an identical file: %s', (_, lose) => {
    const source = large();
    const { storage, run, outcome } = transfer(source, { lose });
    run();
    expect(outcome()).toEqual({ slot: 7 });
    const name = snapshotName(slot(7));
    expect(Buffer.compare(storage.read(name), source.read(name))).toBe(0);
    expect(storage.files.has(FETCHED_FILE)).toBe(false);
  });

  it('is split into pieces that fit a small max_payload', () => {
    const { run, outcome, largest } = transfer(large(), { messageBytesMax: 100_000 });
    run();
    expect([outcome(), largest()]).toEqual([{ slot: 7 }, 100_000]);
  });

  it('never requests more than the window', () => {
    const { asked, run } = transfer(large());
    run();
    for (const { length } of asked) expect(length).toBeLessThanOrEqual(4 * PIECE_BYTES);
    expect(asked.length).toBeGreaterThan(3);
  });

  it('restarts with a newer file if the requested one was deleted', () => {
    const source = large();
    const { run, outcome } = transfer(source);
    run(2);
    source.files.delete(snapshotName(slot(7)));
    write(source, 9, createChunks(5, 100_000));
    run();
    expect(outcome()).toEqual({ slot: 9 });
  });

  it.each([
    ['there is none', () => new FakeStorage()],
    [
      'it is not newer than what is known',
      () => {
        const source = new FakeStorage();
        write(source, 3, []);
        return source;
      },
    ],
    [
      'it is damaged at the other side',
      () => {
        const source = large();
        source.corrupt(snapshotName(slot(7)), 1_000_000);
        return source;
      },
    ],
  ])('fails when %s', (_, make) => {
    const { run, outcome, storage } = transfer(make());
    run();
    expect(outcome()).toEqual({ slot: undefined });
    expect(listSnapshots(storage)).toEqual([]);
  });

  it('fails when the peer does not reply', () => {
    const { run, outcome } = transfer(large(), { lose: () => true });
    run();
    expect(outcome()).toEqual({ slot: undefined });
  });
});
