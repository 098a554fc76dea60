/** Test helpers that open a member's log on in-memory storage and build log records. */
import type { Ballot, MemberId, Slot } from '#protocol/core/ids.ts';
import type { Random } from '../../ports/actor.ts';
import type { FakeStorage } from '../../testing/fake-storage.ts';
import { silentLog } from '../../testing/silent-log.ts';
import { CoordLog } from '../log/log.ts';
import { type OpenedData, openData } from '../log/open.ts';
import type { LogRecord } from '../paxos/model/contract.ts';

export const slot = (number: number) => number as Slot;
export const ballot = (number: number) => number as Ballot;
export const member = (number: number) => number as MemberId;

let drawn = 0;
/** Deterministic: returns different bytes on each call. */
export const countingRandom: Random = {
  next: () => 0.5,
  bytes: (count) => {
    drawn += 1;
    return Uint8Array.from({ length: count }, (_, index) => (drawn >> (8 * index)) & 0xff);
  },
};

export const bootstrap = { clusterId: 'test', members: [1, 2, 3].map(member) };

export interface OpenedLog extends OpenedData {
  readonly log: CoordLog;
  readonly saved: number[];
}

export function openLog(
  storage: FakeStorage,
  options: {
    readonly bootstrap?: boolean;
    readonly clusterId?: string;
    readonly segmentBytes?: number;
    readonly preallocateBytes?: number;
    readonly id?: number;
  } = {},
): OpenedLog {
  const opened = openData({
    storage,
    random: countingRandom,
    log: silentLog,
    member: member(options.id ?? 1),
    ...((options.bootstrap ?? true) && {
      bootstrap: { ...bootstrap, clusterId: options.clusterId ?? bootstrap.clusterId },
    }),
  });
  storage.settle();
  const saved: number[] = [];
  const log = new CoordLog({
    storage,
    identity: opened.identity,
    segments: opened.segments,
    index: opened.index,
    promised: opened.recovered.promised,
    decidedUpTo: opened.recovered.decidedUpTo,
    segmentBytes: options.segmentBytes ?? 1024 * 1024,
    preallocateBytes: options.preallocateBytes ?? 500,
    saved: (token) => saved.push(token),
  });
  return { ...opened, log, saved };
}

export function promise(number: number): LogRecord {
  return { kind: 'promise', ballot: ballot(number) };
}

export function accept(at: number, under: number, text = `value ${at}`): LogRecord {
  const bytes = Buffer.from(text);
  return {
    kind: 'accept',
    slot: slot(at),
    ballot: ballot(under),
    value: { kind: 'entry', bytes },
  };
}

export function decided(at: number): LogRecord {
  return { kind: 'decided', slot: slot(at) };
}

/** Formats the accepted entries as `slot@ballot text`. */
export function formatAccepted({ recovered }: Pick<OpenedData, 'recovered'>): string[] {
  return recovered.accepted.map(({ slot: at, ballot: under, value }) => {
    const text = value.kind === 'entry' ? Buffer.from(value.bytes).toString() : value.kind;
    return `${at}@${under} ${text}`;
  });
}
