/**
 * How much frameworks may call in a second, so that one that floods the master does not keep it from the others. A
 * refusal has to cost less than the call: whose budget is spent is known by the inbox of his answers for a moment, and
 * what else he sends is not even read.
 */
import { MesozooError } from '../../../../protocol/core/errors.ts';
import type { FrameworkId } from '../../../../protocol/core/ids.ts';
import { limits } from '../../../../protocol/core/limits.ts';
import type { Clock } from '../../../ports/actor.ts';
import type { Framework } from '../framework.ts';

/** What was not called may be called later, up to as much as this. */
const SAVED_SECONDS = 1;
const REFUSED_MS = 100;
/** Inboxes that are known so: more are a trick, and cost him who plays it no less. */
const REFUSED_MAX = 1000;
/** Of all who are not subscribed together: after a change of the leader every framework is one of them. */
const STRANGERS_PER_SECOND = limits.frameworks;

class Budget {
  private readonly clock: Clock;
  private readonly perSecond: number;
  private left: number;
  private atMs: number;

  constructor(clock: Clock, perSecond: number) {
    this.clock = clock;
    this.perSecond = perSecond;
    this.left = perSecond * SAVED_SECONDS;
    this.atMs = clock.monotonicMs();
  }

  isSpent(): boolean {
    const nowMs = this.clock.monotonicMs();
    const most = this.perSecond * SAVED_SECONDS;
    this.left = Math.min(most, this.left + ((nowMs - this.atMs) / 1000) * this.perSecond);
    this.atMs = nowMs;
    return this.left <= 0;
  }

  /** One call may take more than is left: what comes after it waits for so much longer. */
  spend(calls: number): void {
    this.left -= Math.min(calls, this.perSecond * SAVED_SECONDS);
  }
}

export class CallBudgets {
  private readonly clock: Clock;
  private readonly find: (id: FrameworkId) => Framework | undefined;
  private readonly ofFrameworks = new WeakMap<Framework, Budget>();
  private readonly ofSubscribing: Budget;
  private readonly ofOthers: Budget;
  /** By inbox. */
  private readonly refused = new Map<string, { readonly untilMs: number; error: MesozooError }>();

  constructor(clock: Clock, find: (id: FrameworkId) => Framework | undefined) {
    this.clock = clock;
    this.find = find;
    this.ofSubscribing = new Budget(clock, STRANGERS_PER_SECOND);
    this.ofOthers = new Budget(clock, STRANGERS_PER_SECOND);
  }

  /** Throws TOO_MANY_REQUESTS. */
  admitCaller(reply: string | undefined): void {
    // Mostly there is nobody.
    if (this.refused.size === 0 || reply === undefined) return;
    const caller = inboxOf(reply);
    const refusal = this.refused.get(caller);
    if (refusal === undefined) return;
    if (refusal.untilMs > this.clock.monotonicMs()) throw refusal.error;
    this.refused.delete(caller);
  }

  /** `call` has not been checked yet. Throws TOO_MANY_REQUESTS. */
  admit(call: Readonly<Record<string, unknown>>, reply: string | undefined): void {
    const framework = this.callerOf(call);
    const budget =
      framework === undefined
        ? call.type === 'SUBSCRIBE'
          ? this.ofSubscribing
          : this.ofOthers
        : this.budgetOf(framework);
    if (budget.isSpent()) {
      const error = new MesozooError(
        'TOO_MANY_REQUESTS',
        framework === undefined
          ? `more than ${STRANGERS_PER_SECOND} calls a second come from frameworks that are not subscribed: send again later`
          : `the framework ${framework.id} calls more than ${limits.callsPerSecond} times a second: send again later`,
      );
      if (reply !== undefined) this.refuse(inboxOf(reply), error);
      throw error;
    }
    budget.spend(1);
  }

  /** One call, for a door that lets it wait. False: the budget is spent. */
  take(framework: Framework): boolean {
    const budget = this.budgetOf(framework);
    if (budget.isSpent()) return false;
    budget.spend(1);
    return true;
  }

  /** A call that asks for so many things is as many calls. */
  charge(framework: Framework, things: number): void {
    if (things > 1) this.budgetOf(framework).spend(things - 1);
  }

  private refuse(caller: string, error: MesozooError): void {
    if (this.refused.size >= REFUSED_MAX) this.refused.clear();
    this.refused.set(caller, { untilMs: this.clock.monotonicMs() + REFUSED_MS, error });
  }

  /** Whoever only says that he is a framework has no part in what that one may call. */
  private callerOf({ framework_id, stream_id }: Readonly<Record<string, unknown>>) {
    const id = (framework_id as { value?: unknown } | null | undefined)?.value;
    if (typeof id !== 'string' || typeof stream_id !== 'string') return undefined;
    const framework = this.find(id as FrameworkId);
    return framework?.stream?.id === stream_id ? framework : undefined;
  }

  private budgetOf(framework: Framework): Budget {
    let budget = this.ofFrameworks.get(framework);
    if (budget === undefined) {
      budget = new Budget(this.clock, limits.callsPerSecond);
      this.ofFrameworks.set(framework, budget);
    }
    return budget;
  }
}

/** Clients have one for all answers, whose last token is the question's. */
function inboxOf(reply: string): string {
  const end = reply.lastIndexOf('.');
  return end > reply.indexOf('.') ? reply.slice(0, end) : reply;
}
