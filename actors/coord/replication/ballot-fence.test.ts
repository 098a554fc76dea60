import { expect, test } from 'vitest';
import { type Ballot, NO_BALLOT, type SessionIncarnation, type Slot } from '#protocol/core/ids.ts';
import { Cluster } from '../testing/cluster.ts';
import { encodeEntry } from '../znodes/codec/entry-codec.ts';
import type { ZnodeState } from '../znodes/model/contract.ts';
import { fromImage, toImage, znodeStates } from '../znodes/state-machine.ts';
import { encodeOperation } from '../znodes/testing/codecs.ts';
import { Driver } from '../znodes/testing/driver.ts';

const readTree = (cluster: Cluster) => cluster.leader()!.process.actor!.tree();

/** Returns how many slots the next leader uses. */
function replaceLeader(cluster: Cluster): number {
  const { process } = cluster.leader()!;
  const { slot } = readTree(cluster);
  process.pause();
  cluster.run(5000);
  process.resume();
  cluster.run(1000);
  return readTree(cluster).slot - slot;
}

function copyBySnapshot(state: ZnodeState): ZnodeState {
  const reader = state.snapshot(2 ** 16);
  const chunks: Uint8Array[] = [];
  for (let chunk = reader.next(); chunk !== undefined; chunk = reader.next()) chunks.push(chunk);
  return znodeStates.restore(chunks);
}

test('an election costs one entry', () => {
  const cluster = new Cluster().ready();
  expect(readTree(cluster).ballot).toBe(cluster.leader()!.process.actor!.status()!.leaderBallot);
  expect(replaceLeader(cluster)).toBe(1);
});

test('entries of older ballots are skipped, after a snapshot too, but not in a new quorum', () => {
  const driver = new Driver();
  const { id } = driver.open();
  const expiry = encodeOperation({
    session: id,
    incarnation: 1 as SessionIncarnation,
    number: 0,
    tag: 1,
    identities: [],
    body: { kind: 'closeSession', expired: true },
  });
  const apply = (state: ZnodeState, ballot: number, operations: Uint8Array[]) =>
    state.apply((state.slot + 1) as Slot, encodeEntry(0, operations, ballot as Ballot));
  apply(driver.state, 600, []);
  for (const state of [driver.state, copyBySnapshot(driver.state)]) {
    expect(apply(state, 599, [expiry])).toEqual([]);
    expect(apply(state, NO_BALLOT, [expiry])).toEqual([]);
    expect(state.session(id)).toBeDefined();
  }
  expect(apply(copyBySnapshot(driver.state), 600, [expiry])).toHaveLength(1);
  expect(apply(fromImage(toImage(driver.state)), 257, [expiry])).toHaveLength(1);
});
