/**
 * Model checker: exhaustively explores a small cluster. It covers every order in which messages
 * arrive, are duplicated or are lost, every moment at which a save completes, and every crash that
 * loses a suffix of the unsynced records, within limits on campaigns, proposals, heartbeats and
 * crashes.
 *
 * The network is the set of all messages ever sent. Each may be delivered at any time, again, or
 * never, so loss, duplication and reordering need no steps of their own. Time does not pass, and a
 * campaign may start at any moment (the pre-vote only makes them rarer). A member's reaction to an
 * input is memoized, so a step costs a few lookups. Global states are identified by their content,
 * not by the path to them.
 */

import type { Ballot, DiskId, MemberId, Slot } from '#protocol/core/ids.ts';
import type { Configuration } from '#protocol/znodes/operations.ts';
import { PaxosCore } from '../core.ts';
import { CoordinatorChartValue, type CoordinatorRole } from '../lifecycle.ts';
import type { PaxosOptions, Recovered, Value } from '../model/contract.ts';
import type { QuorumMessage } from '../model/messages.ts';
import type { PaxosState } from '../model/state.ts';
import {
  applyRecords,
  canonical,
  clearFetchState,
  type Durable,
  deepCopy,
  type History,
  historyKey,
  Interned,
  type MemberState,
  mayMatter,
  rebaseTokens,
} from './explore-state.ts';

export interface World {
  readonly members: number;
  /** Observers get the ids after the members'. */
  readonly observers?: number;
  /** Members 1 to `candidates` campaign; the others only promise and accept. */
  readonly candidates: number;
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
  readonly statesMax: number;
}

export interface Exploration {
  readonly states: number;
  readonly steps: number;
  /** False if the search stopped at `statesMax`. */
  readonly isComplete: boolean;
  /** States in which something was decided; shows that the search goes deep enough. */
  readonly decidedWorlds: number;
  readonly violation?: { readonly message: string; readonly trace: readonly string[] };
}

/** A message id, meaning its delivery, or the name of another action. */
type Input = number | string;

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

export function explore(world: World): Exploration {
  return new Explorer(world).run();
}

class Explorer {
  private readonly world: World;
  /** Includes the observers. */
  private readonly members: readonly MemberId[];
  private readonly configuration: Configuration;
  private readonly localsMax: number;
  private readonly locals = new Interned<MemberState>();
  private readonly messages = new Interned<{ to: MemberId; message: QuorumMessage }>();
  private readonly histories = new Interned<History>();
  private readonly outcomes: Map<Input, Outcome>[] = [];
  private readonly inputs: {
    campaign: boolean;
    propose: boolean;
    beat: boolean;
    unsynced: number;
  }[] = [];
  // Visited states, by packed member states and history id. `queue` records how each was first
  // reached.
  private readonly known = new Map<number, Set<number>>();
  private readonly queue: {
    locals: number[];
    history: number;
    parent: number;
    member: MemberId;
    input: Input;
  }[] = [];
  private steps = 0;
  private decidedWorlds = 0;
  private violation: Exploration['violation'];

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

  run(): Exploration {
    const empty: Durable = {
      promised: 0 as Ballot,
      accepted: new Map(),
      decidedUpTo: 0 as Slot,
    };
    const locals = this.members.map((member) => this.intern(member, this.restart(member, empty)));
    const history = { messages: [], decided: [], campaigns: 0, proposals: 0, crashes: 0, beats: 0 };
    this.visit(locals, history, -1, this.members[0]!, 'start');
    let next = 0;
    for (; next < this.queue.length && this.violation === undefined; next++) {
      if (this.queue.length > this.world.statesMax) break;
      this.expand(next);
    }
    return {
      states: this.queue.length,
      steps: this.steps,
      isComplete: next === this.queue.length,
      decidedWorlds: this.decidedWorlds,
      ...(this.violation !== undefined && { violation: this.violation }),
    };
  }

  private expand(index: number): void {
    const { locals, history: historyId } = this.queue[index]!;
    const history = this.histories.at(historyId);
    const { world } = this;
    this.members.forEach((member, at) => {
      const local = locals[at]!;
      const possible = this.inputs[local]!;
      const go = (input: string, change: Partial<History> = {}) =>
        this.step(index, member, at, input, { ...history, ...change });
      if (
        possible.campaign &&
        member <= world.candidates &&
        history.campaigns < world.campaignsMax
      ) {
        go('campaign', { campaigns: history.campaigns + 1 });
      }
      if (possible.propose && history.proposals < world.proposalsMax) {
        go(`propose ${letter(history.proposals)}`, { proposals: history.proposals + 1 });
      }
      if (possible.beat && history.beats < world.beatsMax) go('beat', { beats: history.beats + 1 });
      if (possible.unsynced > 0) go('sync');
      if (history.crashes < world.crashesMax) {
        for (let kept = 0; kept <= possible.unsynced; kept++) {
          go(`crash ${kept}`, { crashes: history.crashes + 1 });
        }
      }
      for (const message of history.messages) {
        if (this.messages.at(message).to === member) this.step(index, member, at, message, history);
      }
    });
  }

  private step(index: number, member: MemberId, at: number, input: Input, history: History): void {
    if (this.violation !== undefined) return;
    this.steps++;
    const { locals } = this.queue[index]!;
    const outcome = this.outcome(member, locals[at]!, input);
    if (outcome.violation !== undefined) {
      this.fail(outcome.violation, index, member, input);
      return;
    }
    const isWithoutEffect = outcome.local === locals[at] && outcome.sends.length === 0;
    if (isWithoutEffect && typeof input === 'number') return;
    const nextLocals = [...locals];
    nextLocals[at] = outcome.local;
    const sends = outcome.sends.filter((message) => !history.messages.includes(message));
    const messages =
      sends.length === 0 ? history.messages : [...history.messages, ...sends].sort((a, b) => a - b);
    const decided = [...history.decided];
    const mine = this.locals.at(outcome.local).decided;
    for (let slot = 0; slot < mine.length; slot++) {
      if (decided[slot] !== undefined && decided[slot] !== mine[slot]) {
        const message = `slot ${slot + 1} was decided as ${decided[slot]}, and as ${mine[slot]} at member ${member}`;
        this.fail(message, index, member, input);
        return;
      }
      decided[slot] = mine[slot]!;
    }
    this.visit(nextLocals, { ...history, messages, decided }, index, member, input);
  }

  private visit(
    locals: number[],
    reached: History,
    parent: number,
    member: MemberId,
    input: Input,
  ): void {
    const history = { ...reached, messages: this.filterRelevant(locals, reached) };
    const historyId = this.histories.id(historyKey(history), () => history);
    let key = 0;
    for (const local of locals) key = key * this.localsMax + local;
    let histories = this.known.get(key);
    if (histories === undefined) {
      histories = new Set();
      this.known.set(key, histories);
    }
    if (histories.has(historyId)) return;
    histories.add(historyId);
    if (history.decided.length > 0) this.decidedWorlds++;
    this.queue.push({ locals, history: historyId, parent, member, input });
  }

  /**
   * Drops messages that can never have an effect again, such as a promise for an abandoned ballot
   * or an accept that is already durable. While a crash is still possible, only durable state
   * counts as known.
   */
  private filterRelevant(locals: readonly number[], history: History): readonly number[] {
    const mayCrash = history.crashes < this.world.crashesMax;
    return history.messages.filter((id) => {
      const { to, message } = this.messages.at(id);
      const receiver = this.locals.at(locals[to - 1]!);
      const sender = this.locals.at(locals[message.from - 1]!);
      return mayMatter(message, sender, receiver, mayCrash);
    });
  }

  private fail(message: string, index: number, member: MemberId, input: Input): void {
    const trace = [this.describe(member, input)];
    for (let at = index; at > 0; at = this.queue[at]!.parent) {
      trace.push(this.describe(this.queue[at]!.member, this.queue[at]!.input));
    }
    this.violation = { message, trace: trace.reverse() };
  }

  private describe(member: MemberId, input: Input): string {
    if (typeof input === 'string') return `${member}: ${input}`;
    return `${member}: deliver ${canonical(this.messages.at(input).message)}`;
  }

  // ── one member ──

  private outcome(member: MemberId, local: number, input: Input): Outcome {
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
    let { disk, unsynced } = before;
    if (verb === 'sync') {
      disk = applyRecords(disk, unsynced[0]!);
      unsynced = unsynced.slice(1);
      core.saved(core.context.state.savedToken + 1);
    } else if (verb === 'campaign') core.campaign();
    else if (verb === 'beat') core.forceHeartbeat();
    else if (verb === 'propose') core.propose({ kind: 'entry', bytes: toBytes(argument) });
    else {
      const { message } = this.messages.at(Number(input));
      const isLate = message.type === 'promise' && before.role === 'leading';
      if (!isLate) core.receive(message);
    }
    const sends: number[] = [];
    const after = this.drain(core, { ...before, disk, unsynced }, member, sends);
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
      slotsInFlightMax: this.world.proposalsMax,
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
    const decided = [...before.decided];
    for (;;) {
      const output = core.takeOutput();
      for (const { slot, value } of output.decided) decided[slot - 1] = formatValue(value);
      for (const { to, message } of output.messages) {
        if (message.type === 'fetch' && !this.world.fetches) continue;
        if (this.world.beatsMax === 0 && message.type.startsWith('heartbeat')) continue;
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
    return { state, role: core.status().role, disk, unsynced, decided };
  }

  private settle(member: MemberId, local: MemberState, sends: readonly number[]): Outcome {
    return { local: this.intern(member, local), sends: [...new Set(sends)] };
  }

  private intern(member: MemberId, local: MemberState): number {
    const id = this.locals.id(`${member} ${canonical(local)}`, () => local);
    if (id >= this.localsMax) throw new Error('too many states of one member');
    this.inputs[id] ??= {
      campaign: local.role === 'following',
      propose: this.core(member, local.disk, local.role, local.state).freeSlots() > 0,
      beat: local.role === 'leading',
      unsynced: local.unsynced.length,
    };
    return id;
  }
}

const diskId = (member: MemberId): DiskId => `d${member}` as DiskId;
const letter = (index: number): string => String.fromCharCode(97 + index);
const toBytes = (text: string): Uint8Array => new TextEncoder().encode(text);
const formatValue = (value: Value): string =>
  value.kind === 'entry' ? new TextDecoder().decode(value.bytes) : value.kind;
