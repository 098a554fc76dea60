import { describe, expect, it } from 'vitest';
import type { Clock } from '../../ports/actor.ts';
import { FakeStorage } from '../../testing/fake-storage.ts';
import { silentLog } from '../../testing/silent-log.ts';
import { defaultLimits } from '../config/limits.ts';
import { defaultTiming } from '../config/timing.ts';
import { listSnapshots, SnapshotWriter } from '../log/snapshots.ts';
import type { Paxos } from '../paxos/model/contract.ts';
import type { SnapshotPiece, SnapshotRead } from '../peers/peer-messages.ts';
import { ballot, bootstrap, member, openLog, slot } from '../testing/open-log.ts';
import type { SnapshotReader, ZnodeState } from '../znodes/model/contract.ts';
import { znodeStates } from '../znodes/state-machine.ts';
import { SnapshotManager } from './snapshot-manager.ts';
import { readPieces } from './snapshot-transfer.ts';

/** All timers fire at the next `pass`. */
class ManualClock implements Clock {
  private later: (() => void)[] = [];
  nowMs = 0;
  monotonicMs = () => this.nowMs;
  uptimeMs = () => this.nowMs;
  wallTimeMs = 5_000;
  wallMs = () => this.wallTimeMs;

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

function written(reader: SnapshotReader): FakeStorage {
  const storage = new FakeStorage();
  const clock = new ManualClock();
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

/** A snapshot file whose records and digest are valid, but whose chunks are not a state. */
function writeInvalidSnapshot(at: number): FakeStorage {
  const chunks = [new Uint8Array(100).fill(7)];
  return written({ slot: slot(at), next: () => chunks.shift(), cancel: () => undefined });
}

function stateAt(at: number): ZnodeState {
  const configuration = { members: bootstrap.members.map((id) => ({ id, disk: 'd' as never })) };
  const state = znodeStates.empty(configuration);
  while (state.slot < at) state.applyOther(slot(state.slot + 1));
  return state;
}

function sound(at: number): FakeStorage {
  const reader = stateAt(at).snapshot(50);
  return written({
    slot: slot(at),
    next: () => reader.next(),
    cancel: () => reader.cancel(),
  });
}

describe('a snapshot of another member', () => {
  function createManager(snapshotBytes = 0, replayUpTo = 0) {
    const storage = new FakeStorage();
    const { log } = openLog(storage);
    const clock = new ManualClock();
    let decidedUpTo = slot(2);
    const requests: SnapshotRead[] = [];
    const installed: ZnodeState[] = [];
    const manager = new SnapshotManager({
      storage,
      clock,
      logger: silentLog,
      member: member(1),
      log,
      paxos: {
        status: () => ({ decidedUpTo, promised: ballot(257) }),
        compactUpTo: () => undefined,
      } as unknown as Paxos,
      limits: defaultLimits,
      timing: defaultTiming,
      snapshotSlot: slot(0),
      replayUpTo: slot(replayUpTo),
      snapshotZxid: stateAt(0).zxid,
      snapshotBytes,
      messageBytesMax: 1e6,
      send: (_, message) => requests.push(message as SnapshotRead),
      install: (state) => installed.push(state),
    });
    /** Runs a transfer until the file has arrived but is not yet restored. */
    const fetch = (source: FakeStorage) => {
      manager.startFetch(member(2), slot(2));
      for (let read = requests.shift(); read !== undefined; read = requests.shift()) {
        const pieces: Iterable<SnapshotPiece> = readPieces(source, member(2), read, 1e6);
        for (const piece of pieces) manager.receivePiece(piece);
        storage.settle();
      }
    };
    const step = () => {
      clock.pass();
      storage.settle();
    };
    const bring = (source: FakeStorage) => {
      fetch(source);
      for (let steps = 0; manager.isFetching && steps < 100; steps++) step();
      expect(manager.isFetching).toBe(false);
    };
    const decide = (at: number) => {
      decidedUpTo = slot(at);
    };
    return { storage, clock, log, installed, manager, fetch, step, bring, decide };
  }

  it('or its own counts as last saved once it is on disk', () => {
    const { manager, step } = createManager();
    const state = stateAt(defaultLimits.snapshotSlots);
    manager.snapshotIfDue(state);
    expect(manager.lastSaved).toBeUndefined();
    for (let steps = 0; manager.lastSaved === undefined && steps < 100; steps++) step();
    expect(manager.lastSaved).toEqual({ zxid: state.zxid, savedAtMs: 5_000 });
  });

  it.each([7, -7])('is taken after %i days, however little was written', (days) => {
    const { manager, clock, storage, step } = createManager();
    const listAfter = (passedDays: number, at: number) => {
      clock.wallTimeMs += passedDays * 86_400_000;
      manager.snapshotIfDue(stateAt(at));
      for (let steps = 0; steps < 100; steps++) step();
      return listSnapshots(storage).map((file) => file.slot);
    };
    expect(listAfter(days * 0.9, 1)).toEqual([]);
    expect(listAfter(days * 0.2, 2)).toEqual([2]);
    expect(listAfter(days * 0.9, 3)).toEqual([2]);
  });

  it('that is due at a start is taken at the end of the replay', () => {
    const { manager, log, storage, step } = createManager(0, 50);
    log.bytesAppended += 4 * defaultLimits.snapshotLogBytes;
    const state = stateAt(0);
    while (state.slot < 50) {
      state.applyOther(slot(state.slot + 1));
      manager.snapshotIfDue(state);
    }
    for (let steps = 0; manager.lastSaved === undefined && steps < 100; steps++) step();
    expect(listSnapshots(storage).map((file) => file.slot)).toEqual([50]);
  });

  function takenAfter(snapshotBytes = 0, nodeCount = 5) {
    const { manager, clock, log, step } = createManager(snapshotBytes);
    const state = stateAt(5);
    let operations = 0;
    const later = Object.create(state, {
      zxid: { get: () => state.zxid + operations },
      nodeCount: { value: nodeCount },
    });
    manager.snapshotIfDue(later);
    /** Whether a snapshot was taken after this many operations and bytes in this many seconds. */
    return (more: number, bytes: number, seconds: number) => {
      operations += more;
      log.bytesAppended += bytes;
      clock.nowMs += 1000 * seconds;
      manager.snapshotIfDue(later);
      for (let steps = 0; manager.lastSaved === undefined && steps < 100; steps++) step();
      return manager.lastSaved !== undefined;
    };
  }
  const { snapshotOperations } = defaultLimits;

  it('is taken after four times the usual number of operations under load', () => {
    const isTakenAfter = takenAfter();
    expect(isTakenAfter(snapshotOperations, 20e6, 1)).toBe(false);
    expect(isTakenAfter(snapshotOperations / 2, 10e6, 0.5)).toBe(false);
    expect(isTakenAfter(0, 0, 1)).toBe(false);
    expect(isTakenAfter(0, 1000, 1)).toBe(true);
    expect(takenAfter()(4 * snapshotOperations - 1, 20e6, 1)).toBe(false);
    expect(takenAfter()(4 * snapshotOperations, 20e6, 1)).toBe(true);
  });

  it('is not started in the first moments of a burst, even if the idle threshold was nearly reached', () => {
    const isTakenAfter = takenAfter();
    expect(isTakenAfter(snapshotOperations - 20_000, 0, 5)).toBe(false);
    expect(isTakenAfter(20_000, 4e6, 0.2)).toBe(false);
    expect(isTakenAfter(0, 0, 1)).toBe(false);
    expect(isTakenAfter(0, 0, 1)).toBe(true);
  });

  it('is taken after few operations if the log is large', () => {
    // As with large values or multis.
    const bytes = 4 * snapshotOperations * 1024;
    expect(takenAfter()(300, bytes - 1, 1)).toBe(false);
    expect(takenAfter()(300, bytes, 1)).toBe(true);
  });

  it('of a large tree is taken after twice its size in log under load, and after half otherwise', () => {
    const bytes = 400e6;
    const large = () => takenAfter(bytes, 10e6);
    expect(large()(300, 2 * bytes - 1, 1)).toBe(false);
    expect(large()(300, 2 * bytes, 1)).toBe(true);
    const isTakenAfter = large();
    expect(isTakenAfter(300, bytes / 2 - 1, 1)).toBe(false);
    expect(isTakenAfter(0, 0, 1)).toBe(false);
    expect(isTakenAfter(0, 1, 1)).toBe(true);
  });

  it('pauses three times as long as it works during writes, unless the next one is already due', () => {
    const { manager, clock, log, storage } = createManager();
    const state = stateAt(defaultLimits.snapshotSlots);
    const endless = { slot: state.slot, next: () => new Uint8Array(1), cancel: () => undefined };
    state.snapshot = () => endless;
    manager.snapshotIfDue(state);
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
    log.bytesAppended += 4 * defaultLimits.snapshotLogBytes;
    expect(pauseAfter(write)).toBe(defaultTiming.snapshotPauseMs);
  });

  it('is restored in steps, and the member counts as lagging until the last one', () => {
    const { storage, installed, manager, fetch, step } = createManager();
    fetch(sound(7));
    let steps = 0;
    for (; manager.isFetching; steps++) {
      expect(installed).toEqual([]);
      expect(listSnapshots(storage)).toEqual([]);
      step();
    }
    expect(steps).toBeGreaterThan(3);
    expect(installed.map((state) => state.slot)).toEqual([7]);
    expect(manager.lastSaved).toEqual({ zxid: installed[0]?.zxid, savedAtMs: 5_000 });
    expect(listSnapshots(storage).map((file) => file.slot)).toEqual([7]);
  });

  it('is not installed if its slot was decided here during the restore', () => {
    const { installed, manager, fetch, step, decide } = createManager();
    fetch(sound(7));
    decide(8);
    while (manager.isFetching) step();
    expect(installed).toEqual([]);
  });

  it('is not restored further after a stop', () => {
    const { storage, installed, manager, fetch, step } = createManager();
    fetch(sound(7));
    manager.stop();
    for (let steps = 0; steps < 20; steps++) step();
    expect(installed).toEqual([]);
    expect(listSnapshots(storage)).toEqual([]);
  });

  it('that arrives intact but is not a valid state is discarded and fetched again', () => {
    const { storage, installed, bring } = createManager();
    bring(writeInvalidSnapshot(7));
    expect(installed).toEqual([]);
    expect(listSnapshots(storage)).toEqual([]);
    bring(sound(7));
    expect(installed).toHaveLength(1);
    expect(listSnapshots(storage).map((file) => file.slot)).toEqual([7]);
  });
});
