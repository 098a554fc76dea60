/** States of the model checker (explore.ts), and the reductions that merge equivalent ones. */
import type { Ballot, Slot } from '#protocol/core/ids.ts';
import type { CoordinatorRole } from '../lifecycle.ts';
import type { LogRecord, Value } from '../model/contract.ts';
import type { QuorumMessage } from '../model/messages.ts';
import type { PaxosState } from '../model/state.ts';
import type { LeaseHistory, SessionLayer } from './explore-leases.ts';

export interface World {
  readonly members: number;
  /** Observers get the ids after the members'. */
  readonly observers?: number;
  /** Members 1 to `candidates` campaign, or the listed ones in that order. */
  readonly candidates: number | readonly number[];
  /**
   * If false, slots that the commit index does not decide stay undecided. That halves the states
   * for the same choices of values.
   */
  readonly fetches: boolean;
  /** Total over all members. */
  readonly campaignsMax: number;
  readonly proposalsMax: number;
  readonly crashesMax: number;
  readonly beatsMax: number;
  /** If false, saves complete at once, and crashes lose only what is in memory. */
  readonly savesTakeTime: boolean;
  /** Adds a session and its lease (explore-leases.ts). */
  readonly leases?: true;
  /** For each member, the only one that its broadcasts reach. That makes three ballots affordable. */
  readonly partners?: readonly number[];
  readonly statesMax: number;
}

/** One member and its disk between two inputs. Immutable. */
export interface MemberState {
  readonly state: PaxosState;
  readonly role: CoordinatorRole;
  readonly disk: Durable;
  /** Written, not yet synced. */
  readonly unsynced: readonly (readonly LogRecord[])[];
  /** Values of the decided slots, as text, from slot 1. */
  readonly decided: readonly string[];
  readonly sessions: SessionLayer | undefined;
}

export interface Durable {
  readonly promised: Ballot;
  readonly accepted: ReadonlyMap<Slot, { readonly ballot: Ballot; readonly value: Value }>;
  readonly decidedUpTo: Slot;
}

export function mayMatter(
  message: QuorumMessage,
  sender: MemberState,
  receiver: MemberState,
  mayCrash: boolean,
): boolean {
  const decidedUpTo = (local: MemberState) => (mayCrash ? local.disk : local.state).decidedUpTo;
  /** A refusal would depose the sender; a commit index would decide a slot. */
  const mayDepose = (ballot: Ballot) => sender.state.candidacy?.ballot === ballot;
  const mayDecide = (ballot: Ballot, upTo: Slot) =>
    upTo > decidedUpTo(receiver) && ballot >= receiver.disk.promised;
  switch (message.type) {
    case 'prepare':
      return receiver.disk.promised > message.ballot
        ? mayDepose(message.ballot)
        : receiver.disk.promised < message.ballot;
    case 'promise':
      return receiver.role === 'preparing' && receiver.state.candidacy?.ballot === message.ballot;
    case 'refused':
      return receiver.state.candidacy?.ballot === message.refused;
    case 'accept': {
      if (receiver.disk.promised > message.ballot) return mayDepose(message.ballot);
      const held = receiver.disk.accepted.get(message.slot);
      const isNew = message.slot > decidedUpTo(receiver) && (held?.ballot ?? 0) < message.ballot;
      return isNew || mayDecide(message.ballot, message.decidedUpTo);
    }
    case 'accepted':
      return (
        receiver.state.candidacy?.ballot === message.ballot &&
        message.slots.some((slot) => receiver.state.leadership?.inFlight.has(slot))
      );
    case 'commit':
      return (
        mayDecide(message.ballot, message.decidedUpTo) ||
        (receiver.disk.promised > message.ballot && mayDepose(message.ballot))
      );
    case 'heartbeat':
      return sender.sessions === undefined || isConfirming(sender, message.ballot);
    case 'heartbeatAcknowledged':
      return receiver.sessions === undefined || isConfirming(receiver, message.ballot);
    case 'fetch':
      return decidedUpTo(sender) <= message.after;
    case 'fetched':
      return message.entries.some(({ slot }) => slot > decidedUpTo(receiver));
    default:
      return true;
  }
}

function isConfirming({ state }: MemberState, ballot: Ballot): boolean {
  return state.candidacy?.ballot === ballot && (state.leadership?.confirmations.length ?? 0) > 0;
}

export function applyRecords(disk: Durable, records: readonly LogRecord[]): Durable {
  let { promised, decidedUpTo } = disk;
  const accepted = new Map(disk.accepted);
  for (const record of records) {
    if (record.kind === 'promise') promised = record.ballot;
    else if (record.kind === 'decided') decidedUpTo = record.slot;
    else accepted.set(record.slot, { ballot: record.ballot, value: record.value });
  }
  return { promised, accepted, decidedUpTo };
}

/** Tokens only order saves. Counting them from the last saved one makes equivalent states equal. */
export function rebaseTokens(state: PaxosState): void {
  const base = state.savedToken;
  state.nextToken -= base;
  state.syncToken = Math.max(0, state.syncToken - base);
  const held = state.deferred.map((one) => ({ ...one, token: one.token - base }));
  // Duplicates of a deferred message add nothing.
  state.deferred = [...new Map(held.map((one) => [canonical(one), one])).values()];
  state.savedToken = 0;
}

/** Fetch state does not affect safety, and a timeout could reset it at any moment. */
export function clearFetchState(state: PaxosState): void {
  state.peerCommitIndexes.clear();
  state.fetching = undefined;
}

/** Deep copy. Byte arrays are immutable here, and are shared. */
export function deepCopy<Item>(item: Item): Item {
  if (typeof item !== 'object' || item === null || item instanceof Uint8Array) return item;
  if (item instanceof Map) {
    return new Map([...item].map(([key, value]) => [key, deepCopy(value)])) as Item;
  }
  if (Array.isArray(item)) return item.map(deepCopy) as Item;
  if (item instanceof Set) return new Set(item) as Item;
  const copy = Object.create(Object.getPrototypeOf(item));
  for (const [key, value] of Object.entries(item)) copy[key] = deepCopy(value);
  return copy;
}

/** Serializes equal content to equal text, whatever the insertion order of maps. */
export function canonical(item: unknown): string {
  return JSON.stringify(item, (_, value) => {
    if (value instanceof Map) return [...value].sort(([a], [b]) => Number(a) - Number(b));
    if (value instanceof Set) return [...value].sort();
    if (value instanceof Uint8Array) return String.fromCharCode(...value);
    return value;
  });
}

/** The global state besides the members: messages, used budgets, and every value ever decided. */
export interface History {
  readonly messages: readonly number[];
  readonly decided: readonly string[];
  readonly campaigns: number;
  readonly proposals: number;
  readonly crashes: number;
  readonly beats: number;
  readonly lease: LeaseHistory;
}

export function historyKey(history: History): string {
  const { messages, decided, campaigns, proposals, crashes, beats, lease } = history;
  return `${messages.join(',')}|${decided.join(',')}|${campaigns},${proposals},${crashes},${beats}|${Object.values(lease).join(';')}`;
}

/** Assigns the same small id to equal items. */
export class Interned<Item> {
  private readonly ids = new Map<string, number>();
  private readonly items: Item[] = [];

  id(key: string, make: () => Item): number {
    let id = this.ids.get(key);
    if (id === undefined) {
      id = this.items.length;
      this.ids.set(key, id);
      this.items.push(make());
    }
    return id;
  }

  at(id: number): Item {
    return this.items[id]!;
  }
}
