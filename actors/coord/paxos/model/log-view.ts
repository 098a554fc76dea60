/**
 * The in-memory log: the slots that this member has accepted, and which of them are decided. Values
 * are shared, never copied; old ones that are decided and durable are evicted. Plain data, changed
 * only by the functions in this file.
 */
import { type Ballot, NO_BALLOT, type Slot } from '#protocol/core/ids.ts';
import type { Configuration } from '#protocol/znodes/operations.ts';
import type { StoredValue, Value } from './contract.ts';
import { sameServers } from './quorum.ts';

export interface LogEntry {
  readonly slot: Slot;
  readonly ballot: Ballot;
  readonly value: Value | StoredValue;
  readonly decided: boolean;
}

export interface LogView {
  readonly entries: Map<Slot, LogEntry>;
  /** Entries up to here are compacted; a peer that lacks them needs a snapshot. */
  compactedUpTo: Slot;
  /** The greatest slot held. */
  lastSlot: Slot;
  /** Total size of the values in memory. */
  memoryBytes: number;
  /** Values up to here are evicted from memory, and are read from disk. */
  evictedUpTo: Slot;
}

export function emptyLog(compactedUpTo: Slot): LogView {
  return {
    entries: new Map(),
    compactedUpTo,
    lastSlot: compactedUpTo,
    memoryBytes: 0,
    evictedUpTo: compactedUpTo,
  };
}

export function putEntry(log: LogView, entry: LogEntry): void {
  const before = log.entries.get(entry.slot);
  if (before !== undefined) adjustMemoryBytes(log, before.value, -1);
  adjustMemoryBytes(log, entry.value, 1);
  log.entries.set(entry.slot, entry);
  if (entry.slot > log.lastSlot) log.lastSlot = entry.slot;
}

export function markDecided(log: LogView, entry: LogEntry): void {
  const { slot, ballot, value, decided } = entry;
  if (!decided) log.entries.set(slot, { slot, ballot, value, decided: true });
}

/**
 * Compacts from the front, keeping at most `slotsMax` entries and `bytesMax` bytes at or below
 * `upTo`.
 */
export function compactKeepingTail(
  log: LogView,
  upTo: Slot,
  slotsMax: number,
  bytesMax: number,
): void {
  let bytes = 0;
  let keepAbove = Math.max(log.compactedUpTo, upTo - slotsMax);
  for (let slot = upTo; slot > keepAbove; slot--) {
    const entry = log.entries.get(slot);
    bytes += entry === undefined ? 0 : valueBytes(entry.value);
    if (bytes > bytesMax) keepAbove = slot;
  }
  compactUpTo(log, keepAbove as Slot);
}

export function compactUpTo(log: LogView, upTo: Slot): void {
  for (let slot = log.compactedUpTo + 1; slot <= Math.min(upTo, log.lastSlot); slot++) {
    const entry = log.entries.get(slot as Slot);
    // A member that installs a peer's snapshot may have missed some of the slots below it.
    if (entry === undefined) continue;
    adjustMemoryBytes(log, entry.value, -1);
    log.entries.delete(slot as Slot);
  }
  if (upTo > log.evictedUpTo) log.evictedUpTo = upTo;
  if (upTo > log.compactedUpTo) log.compactedUpTo = upTo;
  if (upTo > log.lastSlot) log.lastSlot = upTo;
}

/**
 * Evicts the oldest values until at most `bytesMax` are in memory. Values up to `upTo` must be
 * decided and durable.
 */
export function evictValues(log: LogView, upTo: Slot, bytesMax: number): void {
  while (log.memoryBytes > bytesMax && log.evictedUpTo < upTo) {
    log.evictedUpTo = (log.evictedUpTo + 1) as Slot;
    const entry = log.entries.get(log.evictedUpTo);
    if (entry?.value.kind !== 'entry') continue;
    const bytes = valueBytes(entry.value);
    log.entries.set(entry.slot, { ...entry, value: { kind: 'stored', bytes } });
    log.memoryBytes -= bytes;
  }
}

function adjustMemoryBytes(log: LogView, value: Value | StoredValue, sign: 1 | -1): void {
  if (value.kind !== 'stored') log.memoryBytes += sign * valueBytes(value);
}

/** Yields the entries in (`after`, `upTo`] in ascending order, skipping empty slots. */
export function* entriesBetween(log: LogView, after: Slot, upTo: Slot): Generator<LogEntry> {
  for (let slot = after + 1; slot <= Math.min(upTo, log.lastSlot); slot++) {
    const entry = log.entries.get(slot as Slot);
    if (entry !== undefined) yield entry;
  }
}

/** Ballots of at most `max` slots after `after`, up to the last slot held; 0 for an empty slot. */
export function heldBallots(log: LogView, after: Slot, max: number): Ballot[] {
  const held: Ballot[] = [];
  const end = Math.min(log.lastSlot, after + max);
  for (let slot = after + 1; slot <= end; slot++) {
    held.push(log.entries.get(slot as Slot)?.ballot ?? NO_BALLOT);
  }
  return held;
}

/** Upper bound of a value's size in a message, including its slot and ballot. */
export function valueBytes(value: Value | StoredValue): number {
  switch (value.kind) {
    case 'stored':
      return value.bytes;
    case 'entry':
      return value.bytes.length + 32;
    case 'noop':
      return 24;
    case 'configuration':
      return configurationBytes(value.configuration);
    default:
      return value satisfies never;
  }
}

/** Counts three bytes per character, the most that UTF-8 needs. */
function configurationBytes({ members, observers = [], request = '' }: Configuration): number {
  let bytes = 48 + 3 * request.length;
  for (const { disk, address = '' } of members) bytes += 16 + 3 * (disk.length + address.length);
  for (const { address = '' } of observers) bytes += 16 + 3 * address.length;
  return bytes;
}

/**
 * False only if the values are known to differ: an evicted value is not read from disk for this.
 */
export function maybeSameValue(a: Value | StoredValue, b: Value): boolean {
  return a.kind === 'stored' || sameValue(a, b);
}

function sameValue(a: Value, b: Value): boolean {
  if (a === b) return true;
  if (a.kind === 'entry' && b.kind === 'entry') {
    return a.bytes.length === b.bytes.length && a.bytes.every((byte, at) => byte === b.bytes[at]);
  }
  if (a.kind === 'configuration' && b.kind === 'configuration') {
    return sameConfiguration(a.configuration, b.configuration);
  }
  return a.kind === b.kind;
}

function sameConfiguration(a: Configuration, b: Configuration): boolean {
  return sameServers(a, b) && a.wallMs === b.wallMs && a.request === b.request;
}

export const NOOP: Value = { kind: 'noop' };
