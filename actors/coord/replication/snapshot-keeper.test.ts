import { describe, expect, it } from 'vitest';
import type { Clock } from '../../ports/actor.ts';
import { silentLog } from '../../testing/silent-log.ts';
import { listSnapshots, SnapshotWriter } from '../log/snapshots.ts';
import { readPieces } from '../log/transfer.ts';
import { defaultBounds, defaultTiming } from '../options.ts';
import type { Paxos } from '../paxos/contract.ts';
import type { SnapshotPiece, SnapshotRead } from '../peers/member-messages.ts';
import { MemoryStorage } from '../testing/memory-storage.ts';
import { ballot, bootstrap, member, openLog, slot } from '../testing/open-log.ts';
import type { SnapshotReader, ZnodeState } from '../znodes/contract.ts';
import { znodeStates } from '../znodes/znodes.ts';
import { SnapshotKeeper } from './snapshot-keeper.ts';

/** Whatever is to happen later happens with the next `pass`. */
class HandClock implements Clock {
  private later: (() => void)[] = [];
  nowMs = 0;
  monotonicMs = () => this.nowMs;
  wallMs = () => 5_000;

  readonly delaysMs: number[] = [];

  after(delayMs: number, run: () => void) {
    this.delaysMs.push(delayMs);
    this.later.push(run);
    return {
      cancel: () => {
        this.later = this.later.filter((other) => other !== run);
      },
    };
  }

  pass(): void {
    for (const run of this.later.splice(0)) run();
  }
}

function written(reader: SnapshotReader): MemoryStorage {
  const storage = new MemoryStorage();
  const clock = new HandClock();
  let done = false;
  const options = {
    storage,
    clock,
    reader,
    promised: ballot(257),
    clusterId: 'test',
    pauseMs: () => 1,
  };
  new SnapshotWriter({
    ...options,
    done: () => {
      done = true;
    },
  }).start();
  for (let turns = 0; !done && turns < 100; turns++) {
    storage.settle();
    clock.pass();
  }
  expect(listSnapshots(storage)).toHaveLength(1);
  return storage;
}

/** Every record is sound and the digest fits, but the chunks are of nothing. */
function senseless(at: number): MemoryStorage {
  const chunks = [new Uint8Array(100).fill(7)];
  return written({ slot: slot(at), next: () => chunks.shift(), cancel: () => undefined });
}

function stateAt(at: number): ZnodeState {
  const configuration = { members: bootstrap.members.map((id) => ({ id, disk: 'd' as never })) };
  const state = znodeStates.empty(configuration);
  while (state.slot < at) state.applyOther(slot(state.slot + 1));
  return state;
}

function sound(at: number): MemoryStorage {
  const reader = stateAt(at).snapshot(50);
  return written({
    slot: slot(at),
    next: () => reader.next(),
    cancel: () => reader.cancel(),
  });
}

describe('a snapshot of another member', () => {
  function keeper(snapshotBytes = 0) {
    const storage = new MemoryStorage();
    const { log } = openLog(storage);
    const clock = new HandClock();
    let decidedUpTo = slot(2);
    const asked: SnapshotRead[] = [];
    const installed: ZnodeState[] = [];
    const keeping = new SnapshotKeeper({
      storage,
      clock,
      logger: silentLog,
      member: member(1),
      log,
      paxos: {
        status: () => ({ decidedUpTo, promised: ballot(257) }),
        forgetUpTo: () => undefined,
      } as unknown as Paxos,
      znodes: znodeStates,
      planted: undefined,
      bounds: defaultBounds,
      timing: defaultTiming,
      snapshotSlot: slot(0),
      snapshotBytes,
      messageBytesMax: 1e6,
      send: (_, message) => asked.push(message as SnapshotRead),
      install: (state) => installed.push(state),
    });
    /** The core wants one, and the other member answers all that is asked: it is here, and not yet read back. */
    const fetch = (source: MemoryStorage) => {
      keeping.wanted(member(2), slot(2));
      for (let read = asked.shift(); read !== undefined; read = asked.shift()) {
        const pieces: Iterable<SnapshotPiece> = readPieces(source, member(2), read, 1e6);
        for (const piece of pieces) keeping.receivePiece(piece);
        storage.settle();
      }
    };
    const step = () => {
      clock.pass();
      storage.settle();
    };
    const bring = (source: MemoryStorage) => {
      fetch(source);
      for (let steps = 0; keeping.isFetching && steps < 100; steps++) step();
      expect(keeping.isFetching).toBe(false);
    };
    const decide = (at: number) => {
      decidedUpTo = slot(at);
    };
    return { storage, clock, log, installed, keeping, fetch, step, bring, decide };
  }

  it('or its own is the last saved once it is on disk', () => {
    const { keeping, step } = keeper();
    const state = stateAt(defaultBounds.snapshotSlots);
    keeping.consider(state);
    expect(keeping.lastSaved).toBeUndefined();
    for (let steps = 0; keeping.lastSaved === undefined && steps < 100; steps++) step();
    expect(keeping.lastSaved).toEqual({ zxid: state.zxid, savedAtMs: 5_000 });
  });

  function takenAfter(snapshotBytes = 0, nodeCount = 5) {
    const { keeping, clock, log, step } = keeper(snapshotBytes);
    const state = stateAt(5);
    let operations = 0;
    const later = Object.create(state, {
      zxid: { get: () => state.zxid + operations },
      nodeCount: { value: nodeCount },
    });
    keeping.consider(later);
    /** Whether one was taken after so many more operations and bytes in so many seconds. */
    return (more: number, bytes: number, seconds: number) => {
      operations += more;
      log.bytesAppended += bytes;
      clock.nowMs += 1000 * seconds;
      keeping.consider(later);
      for (let steps = 0; keeping.lastSaved === undefined && steps < 100; steps++) step();
      return keeping.lastSaved !== undefined;
    };
  }
  const { snapshotOperations } = defaultBounds;

  it('is taken after four times the operations under load, and after the usual ones when it is quiet', () => {
    const isTakenAfter = takenAfter();
    expect(isTakenAfter(snapshotOperations, 20e6, 1)).toBe(false);
    expect(isTakenAfter(snapshotOperations / 2, 10e6, 0.5)).toBe(false);
    expect(isTakenAfter(0, 0, 1)).toBe(false);
    expect(isTakenAfter(0, 1000, 1)).toBe(true);
    expect(takenAfter()(4 * snapshotOperations - 1, 20e6, 1)).toBe(false);
    expect(takenAfter()(4 * snapshotOperations, 20e6, 1)).toBe(true);
  });

  it('is not begun in the first moments of a rush, for which quiet times have nearly saved up', () => {
    const isTakenAfter = takenAfter();
    expect(isTakenAfter(snapshotOperations - 20_000, 0, 5)).toBe(false);
    expect(isTakenAfter(20_000, 4e6, 0.2)).toBe(false);
    expect(isTakenAfter(0, 0, 1)).toBe(false);
    expect(isTakenAfter(0, 0, 1)).toBe(true);
  });

  it('is taken after few operations when the log is long', () => {
    // As those of long values, or of multis.
    const bytes = 4 * snapshotOperations * 1024;
    expect(takenAfter()(300, bytes - 1, 1)).toBe(false);
    expect(takenAfter()(300, bytes, 1)).toBe(true);
  });

  it('of a large tree is taken after twice its bytes under load, and after half of them when it is quiet', () => {
    const bytes = 400e6;
    const large = () => takenAfter(bytes, 10e6);
    expect(large()(300, 2 * bytes - 1, 1)).toBe(false);
    expect(large()(300, 2 * bytes, 1)).toBe(true);
    const isTakenAfter = large();
    expect(isTakenAfter(300, bytes / 2 - 1, 1)).toBe(false);
    expect(isTakenAfter(0, 0, 1)).toBe(false);
    expect(isTakenAfter(0, 1, 1)).toBe(true);
  });

  it('pauses three times as long as it works while writes come, unless the next is due already', () => {
    const { keeping, clock, log, storage } = keeper();
    const state = stateAt(defaultBounds.snapshotSlots);
    const endless = { slot: state.slot, next: () => new Uint8Array(1), cancel: () => undefined };
    state.snapshot = () => endless;
    keeping.consider(state);
    storage.settle();
    const pauseAfter = (meanwhile: () => unknown, tookMs = 10) => {
      clock.pass();
      clock.nowMs += tookMs;
      meanwhile();
      storage.settle();
      return clock.delaysMs.at(-1);
    };
    const write = () => state.applyOther(slot(state.slot + 1));
    expect(pauseAfter(write)).toBe(30);
    expect(pauseAfter(() => undefined)).toBe(defaultTiming.snapshotPauseMs);
    expect(pauseAfter(write, 10_000)).toBe(150);
    log.bytesAppended += 4 * defaultBounds.snapshotLogBytes;
    expect(pauseAfter(write)).toBe(defaultTiming.snapshotPauseMs);
  });

  it('is read back in steps, and until the last this member counts as behind', () => {
    const { storage, installed, keeping, fetch, step } = keeper();
    fetch(sound(7));
    let steps = 0;
    for (; keeping.isFetching; steps++) {
      expect(installed).toEqual([]);
      expect(listSnapshots(storage)).toEqual([]);
      step();
    }
    expect(steps).toBeGreaterThan(3);
    expect(installed.map((state) => state.slot)).toEqual([7]);
    expect(keeping.lastSaved).toEqual({ zxid: installed[0]?.zxid, savedAtMs: 5_000 });
    expect(listSnapshots(storage).map((file) => file.slot)).toEqual([7]);
  });

  it('of a slot that was decided here while it was read back is not installed', () => {
    const { installed, keeping, fetch, step, decide } = keeper();
    fetch(sound(7));
    decide(8);
    while (keeping.isFetching) step();
    expect(installed).toEqual([]);
  });

  it('that is no longer wanted is not read on', () => {
    const { storage, installed, keeping, fetch, step } = keeper();
    fetch(sound(7));
    keeping.stop();
    for (let steps = 0; steps < 20; steps++) step();
    expect(installed).toEqual([]);
    expect(listSnapshots(storage)).toEqual([]);
  });

  it('that arrives as it was sent but is no state counts as not received, and is fetched again', () => {
    const { storage, installed, bring } = keeper();
    bring(senseless(7));
    expect(installed).toEqual([]);
    expect(listSnapshots(storage)).toEqual([]);
    bring(sound(7));
    expect(installed).toHaveLength(1);
    expect(listSnapshots(storage).map((file) => file.slot)).toEqual([7]);
  });
});
