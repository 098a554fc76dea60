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
 *
 * It checks that a slot has one value and, with `World.leases`, that no session ends during its lease.
 */

import type { MemberId } from '#protocol/core/ids.ts';
import { advanceLease, isReportLost, listLeaseSteps, NO_LEASE } from './explore-leases.ts';
import { type Input, MemberModel } from './explore-member.ts';
import {
  canonical,
  type History,
  historyKey,
  Interned,
  mayMatter,
  type World,
} from './explore-state.ts';

export interface Exploration {
  readonly states: number;
  readonly steps: number;
  /** False if the search stopped at `statesMax`. */
  readonly isComplete: boolean;
  /** States in which something was decided; shows that the search goes deep enough. */
  readonly decidedWorlds: number;
  /** States in which the session has a lease although an expiry was proposed. */
  readonly contestedLeases: number;
  readonly violation?: { readonly message: string; readonly trace: readonly string[] };
}

const BROADCASTS = new Set(['prepare', 'accept', 'heartbeat', 'commit']);

export function explore(world: World): Exploration {
  return new Explorer(world).run();
}

class Explorer {
  private readonly world: World;
  private readonly model: MemberModel;
  private readonly histories = new Interned<History>();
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
  private contestedLeases = 0;
  private violation: Exploration['violation'];

  constructor(world: World) {
    this.world = world;
    this.model = new MemberModel(world);
  }

  run(): Exploration {
    const locals = this.model.start();
    const history = {
      messages: [],
      decided: [],
      campaigns: 0,
      proposals: 0,
      crashes: 0,
      beats: 0,
      lease: NO_LEASE,
    };
    this.visit(locals, history, -1, this.model.members[0]!, 'start');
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
      contestedLeases: this.contestedLeases,
      ...(this.violation !== undefined && { violation: this.violation }),
    };
  }

  private expand(index: number): void {
    const { locals, history: historyId } = this.queue[index]!;
    const history = this.histories.at(historyId);
    const { world } = this;
    this.model.members.forEach((member, at) => {
      const local = locals[at]!;
      const possible = this.model.inputs[local]!;
      const go = (input: string, change: Partial<History> = {}) =>
        this.step(index, member, at, input, { ...history, ...change });
      if (
        possible.campaign &&
        mayCampaign(world, member, history) &&
        history.campaigns < world.campaignsMax
      ) {
        go('campaign', { campaigns: history.campaigns + 1 });
      }
      if (possible.propose && history.proposals < world.proposalsMax) {
        go(`propose ${letter(history.proposals)}`, { proposals: history.proposals + 1 });
      }
      if (possible.beat && history.beats < world.beatsMax) go('beat', { beats: history.beats + 1 });
      if (world.leases !== undefined) {
        const all = locals.map((id) => this.model.locals.at(id).sessions!);
        for (const [input, lease] of listLeaseSteps(all[at]!, all, history.lease))
          go(input, { lease });
      }
      if (possible.unsynced > 0) go('sync');
      if (history.crashes < world.crashesMax) {
        for (let kept = 0; kept <= possible.unsynced; kept++) {
          go(`crash ${kept}`, { crashes: history.crashes + 1 });
        }
      }
      for (const message of history.messages) {
        if (this.model.messages.at(message).to === member)
          this.step(index, member, at, message, history);
      }
    });
  }

  private step(index: number, member: MemberId, at: number, input: Input, history: History): void {
    if (this.violation !== undefined) return;
    this.steps++;
    const { locals } = this.queue[index]!;
    const outcome = this.model.outcome(member, locals[at]!, input);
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
    const { decided: mine, sessions } = this.model.locals.at(outcome.local);
    for (let slot = 0; slot < mine.length; slot++) {
      if (decided[slot] !== undefined && decided[slot] !== mine[slot]) {
        const message = `slot ${slot + 1} was decided as ${decided[slot]}, and as ${mine[slot]} at member ${member}`;
        this.fail(message, index, member, input);
        return;
      }
      decided[slot] = mine[slot]!;
    }
    const lease = advanceLease(history.lease, sessions);
    if (lease.isGranted && lease.hasEnded) {
      this.fail('the session has ended during its lease', index, member, input);
      return;
    }
    if (isReportLost(lease, this.model.locals.at(locals[at]!).sessions, sessions)) return;
    this.visit(nextLocals, { ...history, messages, decided, lease }, index, member, input);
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
    for (const local of locals) key = key * this.model.localsMax + local;
    const histories = this.known.getOrInsertComputed(key, () => new Set());
    if (histories.has(historyId)) return;
    histories.add(historyId);
    if (history.decided.length > 0) this.decidedWorlds++;
    if (history.lease.isGranted && history.lease.isExpiryProposed) this.contestedLeases++;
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
      const { to, message } = this.model.messages.at(id);
      const partner = this.world.partners?.[message.from - 1] ?? to;
      if (to !== partner && BROADCASTS.has(message.type)) return false;
      const receiver = this.model.locals.at(locals[to - 1]!);
      const sender = this.model.locals.at(locals[message.from - 1]!);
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
    return `${member}: deliver ${canonical(this.model.messages.at(input).message)}`;
  }
}

function mayCampaign({ candidates }: World, member: MemberId, { campaigns }: History): boolean {
  return typeof candidates === 'number' ? member <= candidates : candidates[campaigns] === member;
}

const letter = (index: number): string => String.fromCharCode(97 + index);
