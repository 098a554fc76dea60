/** The members of the model checker (explore.ts): the real code's reaction to each input, memoized. */
import type { Ballot, DiskId, MemberId, Slot } from '#protocol/core/ids.ts';
import type { Configuration } from '#protocol/znodes/operations.ts';
import { PaxosCore } from '../core.ts';
import type { CoordinatorRole } from '../lifecycle.ts';
import type { PaxosOptions, Recovered, Value } from '../model/contract.ts';
import type { QuorumMessage } from '../model/messages.ts';
import type { PaxosState } from '../model/state.ts';
import { CoordinatorChartValue } from './chart-value.ts';
import { SessionLayer } from './explore-leases.ts';
import {
  applyRecords,
  canonical,
  clearFetchState,
  type Durable,
  deepCopy,
  Interned,
  type MemberState,
  rebaseTokens,
  type World,
} from './explore-state.ts';

/** A message id, meaning its delivery, or the name of another action. */
export type Input = number | string;

interface Outcome {
  readonly local: number;
  /** Ids of the messages sent, one per receiver. */
  readonly sends: readonly number[];
  readonly violation?: string;
}

const TIMING = { heartbeatMs: 1, electionTimeoutMs: 10, resendMs: 5, commitIndexLingerMs: 1000 };
/**
 * The state ids of all members are packed into one safe integer, so more members leave fewer ids
 * for each.
 */
const EXACT_BITS = 53;

export class MemberModel {
  private readonly world: World;
  /** Includes the observers. */
  readonly members: readonly MemberId[];
  private readonly configuration: Configuration;
  readonly localsMax: number;
  readonly locals = new Interned<MemberState>();
  readonly messages = new Interned<{ to: MemberId; message: QuorumMessage }>();
  private readonly outcomes: Map<Input, Outcome>[] = [];
  readonly inputs: {
    campaign: boolean;
    propose: boolean;
    beat: boolean;
    unsynced: number;
  }[] = [];

  constructor(world: World) {
    this.world = world;
    const count = world.members + (world.observers ?? 0);
    this.members = Array.from({ length: count }, (_, index) => (index + 1) as MemberId);
    this.localsMax = 2 ** Math.floor(EXACT_BITS / count);
    const servers = this.members.map((id) => ({ id, disk: diskId(id) }));
    const observers = servers.slice(world.members).map(({ id }) => ({ id }));
    this.configuration = {
      members: servers.slice(0, world.members),
      ...(observers.length > 0 && { observers }),
    };
  }

  /** Returns the ids of the members' first states. */
  start(): number[] {
    const empty: Durable = { promised: 0 as Ballot, accepted: new Map(), decidedUpTo: 0 as Slot };
    const locals = this.members.map((member) => this.intern(member, this.restart(member, empty)));
    if (this.world.leases === undefined) return locals;
    const pending: [MemberId, Input][] = [[1 as MemberId, 'campaign']];
    for (const [member, input] of pending) {
      const { local, sends } = this.outcome(member, locals[member - 1]!, input);
      locals[member - 1] = local;
      for (const id of sends) pending.push([this.messages.at(id).to, id]);
      if (this.locals.at(local).sessions!.mayApply) pending.push([member, 'apply']);
    }
    return locals;
  }

  outcome(member: MemberId, local: number, input: Input): Outcome {
    this.outcomes[local] ??= new Map();
    let outcome = this.outcomes[local].get(input);
    if (outcome === undefined) {
      try {
        outcome = this.compute(member, this.locals.at(local), input);
      } catch (error) {
        outcome = { local, sends: [], violation: (error as Error).message };
      }
      this.outcomes[local].set(input, outcome);
    }
    return outcome;
  }

  private compute(member: MemberId, before: MemberState, input: Input): Outcome {
    const [verb, argument] = String(input).split(' ') as [string, string];
    if (verb === 'crash') {
      const kept = before.unsynced.slice(0, Number(argument));
      return this.settle(member, this.restart(member, kept.reduce(applyRecords, before.disk)), []);
    }
    const core = this.core(member, before.disk, before.role, deepCopy(before.state));
    const sessions = deepCopy(before.sessions);
    let { disk, unsynced } = before;
    if (verb === 'sync') {
      disk = applyRecords(disk, unsynced[0]!);
      unsynced = unsynced.slice(1);
      core.saved(core.context.state.savedToken + 1);
    } else if (verb === 'campaign') core.campaign();
    else if (verb === 'beat') core.forceHeartbeat();
    else if (sessions !== undefined && typeof input === 'string') sessions.handle(core, verb);
    else if (verb === 'propose') core.propose({ kind: 'entry', bytes: toBytes(argument) });
    else {
      const { message } = this.messages.at(Number(input));
      const isLate = message.type === 'promise' && before.role === 'leading';
      if (!isLate) core.receive(message);
    }
    const sends: number[] = [];
    const after = this.drain(core, { ...before, disk, unsynced, sessions }, member, sends);
    return this.settle(member, after, sends);
  }

  private restart(member: MemberId, disk: Durable): MemberState {
    const core = this.core(member, disk, 'recovering');
    const fresh: MemberState = {
      state: core.context.state,
      role: core.status().role,
      disk,
      unsynced: [],
      decided: [],
      sessions: this.world.leases && new SessionLayer(),
    };
    return this.drain(core, fresh, member, []);
  }

  private core(
    member: MemberId,
    disk: Durable,
    role: CoordinatorRole,
    state?: PaxosState,
  ): PaxosCore {
    const recovered: Recovered = {
      disk: diskId(member),
      promised: disk.promised,
      accepted: [...disk.accepted]
        .map(([slot, entry]) => ({ slot, ...entry }))
        .sort((a, b) => a.slot - b.slot),
      decidedUpTo: disk.decidedUpTo,
      snapshotSlot: 0 as Slot,
      configuration: this.configuration,
      mayVote: member <= this.world.members,
    };
    const options: PaxosOptions = {
      member,
      recovered,
      timing: TIMING,
      lifecycle: new CoordinatorChartValue(role),
      random: () => 0,
      nowMs: 0,
      messageBytesMax: 4096,
      // The expiry is one more proposal.
      slotsInFlightMax: this.world.proposalsMax + (this.world.leases === undefined ? 0 : 1),
    };
    return new PaxosCore(options, state);
  }

  /**
   * Processes the core's output until there is none. Records are written, and synced too if saves
   * take no time.
   */
  private drain(
    core: PaxosCore,
    before: MemberState,
    member: MemberId,
    sends: number[],
  ): MemberState {
    let { disk, unsynced } = before;
    const { sessions } = before;
    const hasHeartbeats = this.world.beatsMax > 0 || sessions !== undefined;
    const decided = [...before.decided];
    for (;;) {
      sessions?.startTurn(core);
      const output = core.takeOutput();
      sessions?.endTurn(core, output);
      for (const { slot, value } of output.decided) decided[slot - 1] = formatValue(value);
      for (const { to, message } of output.messages) {
        if (message.type === 'fetch' && !this.world.fetches) continue;
        if (!hasHeartbeats && message.type.startsWith('heartbeat')) continue;
        for (const receiver of to === 'all' ? this.members : [to]) {
          if (receiver === member) continue;
          const key = `${receiver} ${canonical(message)}`;
          sends.push(this.messages.id(key, () => ({ to: receiver, message })));
        }
      }
      if (output.token === undefined) break;
      if (this.world.savesTakeTime) unsynced = [...unsynced, output.records];
      else {
        disk = applyRecords(disk, output.records);
        core.saved(output.token);
      }
    }
    core.invariants();
    const { state } = core.context;
    rebaseTokens(state);
    clearFetchState(state);
    return { state, role: core.status().role, disk, unsynced, decided, sessions };
  }

  private settle(member: MemberId, local: MemberState, sends: readonly number[]): Outcome {
    return { local: this.intern(member, local), sends: [...new Set(sends)] };
  }

  private intern(member: MemberId, local: MemberState): number {
    const id = this.locals.id(`${member} ${canonical(local)}`, () => local);
    if (id >= this.localsMax) throw new Error('too many states of one member');
    this.inputs[id] ??= {
      campaign: local.role === 'following',
      propose:
        this.core(member, local.disk, local.role, local.state).freeSlots() > 0 &&
        local.sessions?.mayWrite !== false,
      beat: local.role === 'leading',
      unsynced: local.unsynced.length,
    };
    return id;
  }
}

const diskId = (member: MemberId): DiskId => `d${member}` as DiskId;
const toBytes = (text: string): Uint8Array => new TextEncoder().encode(text);
const formatValue = (value: Value): string =>
  value.kind === 'entry' ? String.fromCharCode(...value.bytes) : value.kind;
