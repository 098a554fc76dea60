/**
 * A point-in-time view of agents, frameworks and task states. Only the lists are copied
 * synchronously; everything more expensive is derived in time slices while the master keeps
 * running.
 */

import type { Kernel } from '#actors/master/kernel/kernel.ts';
import type { Agent } from '#actors/master/model/agent.ts';
import type { Framework } from '#actors/master/model/framework.ts';
import type { Launch } from '#actors/master/model/launch.ts';
import { snapshotTask, type TaskSnapshot } from '#actors/master/model/task-snapshot.ts';
import type { Allocation } from '#actors/master/scheduling/ledger/ledger.ts';
import type { Caller } from '#actors/shared/auth/caller.ts';
import type { AgentInfo } from '#protocol/agents/messages.ts';
import type { AgentId } from '#protocol/core/ids.ts';
import type { Offer as OfferMessage } from '#protocol/frameworks/framework-events.ts';
import type { Steps } from '#protocol/mesos/codec/incremental-writer.ts';
import { redactExecutorFor, redactTaskFor } from './redaction.ts';
import { Usage } from './usage.ts';

const LAUNCHES_PER_STEP = 64;

export type RegisteredAgent = Agent & { readonly info: AgentInfo };

export class FrameworkSnapshot {
  readonly framework: Framework;
  readonly tasks: TaskSnapshot[] = [];
  readonly unreachable: TaskSnapshot[] = [];
  readonly completed: readonly TaskSnapshot[];
  readonly executors: Launch[] = [];
  /** `offers` and `usage` are filled by `Snapshot.withUsage`. */
  readonly offers: OfferMessage[] = [];
  readonly usage = new Usage();
  /** Tasks and executors. */
  readonly launches: readonly Launch[];
  private readonly caller: Caller;

  constructor(framework: Framework, caller: Caller) {
    this.framework = framework;
    this.caller = caller;
    const { completed } = framework.activity;
    this.completed = caller.may('manage')
      ? completed.slice()
      : completed.map((task) => redactTaskFor(caller, task));
    const launches = [...framework.launches.values()];
    for (const ofAgent of framework.executors.values()) launches.push(...ofAgent.values());
    this.launches = launches;
  }

  *classifyLaunches(changed: ReadonlyMap<Launch, TaskSnapshot>): Steps<void> {
    let count = 0;
    for (const launch of this.launches) {
      if (++count % LAUNCHES_PER_STEP === 0) yield;
      const task = redactTaskFor(this.caller, changed.get(launch) ?? snapshotTask(launch));
      const isReached = task.state !== 'TASK_UNREACHABLE';
      if (launch.executor === undefined) (isReached ? this.tasks : this.unreachable).push(task);
      else if (isReached) this.executors.push(redactExecutorFor(this.caller, launch));
    }
  }

  allTasks(): readonly TaskSnapshot[] {
    return this.completed.concat(this.unreachable, this.tasks);
  }
}

export class Snapshot {
  readonly kernel: Kernel;
  readonly agents: RegisteredAgent[] = [];
  /** Agents recovered from znodes that have not reregistered yet. */
  readonly awaited: Agent[] = [];
  readonly unreachable: Agent[] = [];
  readonly frameworks: FrameworkSnapshot[] = [];
  readonly completed: FrameworkSnapshot[] = [];
  private readonly byAgent = new Map<AgentId, Usage>();

  /** Captures the state at the first step, redacted for `caller`. */
  static *take(kernel: Kernel, caller: Caller): Steps<Snapshot> {
    const [snapshot, changed] = [new Snapshot(kernel, caller), new Map<Launch, TaskSnapshot>()];
    // Tasks go on changing between our steps. Before a task's first change, the event bus saves its
    // state in `changed`, so that the snapshot shows one moment.
    kernel.eventBus.openSnapshots.add(changed);
    for (const entry of snapshot.frameworks) {
      yield;
      yield* entry.classifyLaunches(changed);
    }
    kernel.eventBus.openSnapshots.delete(changed);
    return snapshot;
  }

  /** Like `take`, with offers and resource sums. */
  static *withUsage(kernel: Kernel, caller: Caller): Steps<Snapshot> {
    return yield* (yield* Snapshot.take(kernel, caller)).sumUsage();
  }

  private constructor(kernel: Kernel, caller: Caller) {
    this.kernel = kernel;
    for (const agent of kernel.agents.all())
      if (isRegistered(agent)) this.agents.push(agent);
      else (agent.chart.state === 'awaited' ? this.awaited : this.unreachable).push(agent);
    // The bundled framework comes last, because scripts assume that the first framework is the one
    // they started.
    const all = [...kernel.frameworks.all()].sort((a, b) => +a.isBundled - +b.isBundled);
    // A new framework has no `registeredAtMs` until its first subscription is committed.
    for (const framework of all)
      if (framework.registeredAtMs !== undefined)
        (framework.isTornDown ? this.completed : this.frameworks).push(
          new FrameworkSnapshot(framework, caller),
        );
  }

  allFrameworks(): readonly FrameworkSnapshot[] {
    return [...this.frameworks, ...this.completed];
  }

  private *sumUsage(): Steps<this> {
    for (const { framework, launches, usage, offers } of this.allFrameworks()) {
      const add = (kind: keyof Usage, some: Iterable<Allocation>) => {
        for (const allocation of some) {
          usage[kind].add(allocation);
          this.usageOn(allocation.pool.agentId)[kind].add(allocation);
        }
      };
      for (const offer of [...framework.offers]) {
        // The offer was answered or rescinded between two of our steps.
        if (!framework.offers.has(offer)) continue;
        offers.push(this.kernel.offers.toMessage(offer));
        add('offered', offer.allocations);
        for (const { offered } of [usage, this.usageOn(offer.agentId)])
          offered.addRevocableCpus(offer.role, offer.revocableCpus);
        yield;
      }
      for (const { chart, allocations, loan, agentId } of launches) {
        yield;
        if (chart.value === 'unreachable') continue;
        add('used', allocations);
        if (loan !== undefined)
          for (const { used } of [usage, this.usageOn(agentId)]) used.addLoan(loan);
      }
    }
    return this;
  }

  usageOn(agentId: AgentId): Usage {
    if (!this.byAgent.has(agentId)) this.byAgent.set(agentId, new Usage());
    return this.byAgent.get(agentId)!;
  }
}

export function isRegistered(agent: Agent | undefined): agent is RegisteredAgent {
  return agent?.chart.state === 'active' || agent?.chart.state === 'registering';
}
