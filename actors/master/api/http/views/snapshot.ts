/**
 * Which agents, frameworks and tasks there are at one moment, and in which state each task is. Only lists are copied at once;
 * all that costs more is made of it in steps, while the cluster goes on.
 */

import type { AgentInfo } from '../../../../../protocol/agents/orders.ts';
import type { AgentId } from '../../../../../protocol/core/ids.ts';
import type { Offer as OfferMessage } from '../../../../../protocol/frameworks/framework-api.ts';
import type { Steps } from '../../../../../protocol/mesos/codec/long-messages.ts';
import type { Caller } from '../../../../shared/auth/caller.ts';
import type { Agent } from '../../../agents/agents.ts';
import type { Framework } from '../../../frameworks/framework.ts';
import type { Launch } from '../../../launches/launch.ts';
import type { Kernel } from '../../../leadership/kernel.ts';
import { type ShownTask, shownOf } from '../../../metrics/recent/shown-task.ts';
import type { Holding } from '../../../scheduling/ledger/ledger.ts';
import { Usage } from './usage.ts';
import { executorFor, taskFor } from './withheld.ts';

const LAUNCHES_A_STEP = 64;

export type RegisteredAgent = Agent & { readonly info: AgentInfo };

export class ShownFramework {
  readonly framework: Framework;
  readonly tasks: ShownTask[] = [];
  readonly unreachable: ShownTask[] = [];
  readonly completed: readonly ShownTask[];
  readonly executors: Launch[] = [];
  /** These two are filled by `Snapshot.withUsage`. */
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
      : completed.map((task) => taskFor(caller, task));
    const launches = [...framework.launches.values()];
    for (const ofAgent of framework.executors.values()) launches.push(...ofAgent.values());
    this.launches = launches;
  }

  *sortOut(changed: ReadonlyMap<Launch, ShownTask>): Steps<void> {
    let count = 0;
    for (const launch of this.launches) {
      if (++count % LAUNCHES_A_STEP === 0) yield;
      const task = taskFor(this.caller, changed.get(launch) ?? shownOf(launch));
      const isReached = task.state !== 'TASK_UNREACHABLE';
      if (launch.executor === undefined) (isReached ? this.tasks : this.unreachable).push(task);
      else if (isReached) this.executors.push(executorFor(this.caller, launch));
    }
  }

  allTasks(): readonly ShownTask[] {
    return this.completed.concat(this.unreachable, this.tasks);
  }
}

export class Snapshot {
  readonly kernel: Kernel;
  readonly agents: RegisteredAgent[] = [];
  /** Known from the tree, and not back yet. */
  readonly awaited: Agent[] = [];
  readonly unreachable: Agent[] = [];
  readonly frameworks: ShownFramework[] = [];
  readonly completed: ShownFramework[] = [];
  private readonly byAgent = new Map<AgentId, Usage>();

  /** Its moment is that of the first step. It has what `caller` may see. */
  static *take(kernel: Kernel, caller: Caller): Steps<Snapshot> {
    const [snapshot, changed] = [new Snapshot(kernel, caller), new Map<Launch, ShownTask>()];
    kernel.chronicle.moments.add(changed);
    for (const shown of snapshot.frameworks) {
      yield;
      yield* shown.sortOut(changed);
    }
    kernel.chronicle.moments.delete(changed);
    return snapshot;
  }

  /** With offers, and sums of resources. */
  static *withUsage(kernel: Kernel, caller: Caller): Steps<Snapshot> {
    return yield* (yield* Snapshot.take(kernel, caller)).addUp();
  }

  private constructor(kernel: Kernel, caller: Caller) {
    this.kernel = kernel;
    for (const agent of kernel.agents.all())
      if (isRegistered(agent)) this.agents.push(agent);
      else (agent.standing === 'awaited' ? this.awaited : this.unreachable).push(agent);
    // The cluster's own comes last: scripts take the first for the one that they have started.
    const all = [...kernel.frameworks.all()].sort((a, b) => +a.isBundled - +b.isBundled);
    for (const framework of all)
      if (framework.registeredAtMs !== undefined)
        (framework.isTornDown ? this.completed : this.frameworks).push(
          new ShownFramework(framework, caller),
        );
  }

  allFrameworks(): readonly ShownFramework[] {
    return [...this.frameworks, ...this.completed];
  }

  private *addUp(): Steps<this> {
    for (const { framework, launches, usage, offers } of this.allFrameworks()) {
      const add = (kind: keyof Usage, some: Iterable<Holding>) => {
        for (const holding of some) {
          usage[kind].add(holding);
          this.usageOn(holding.books.agentId)[kind].add(holding);
        }
      };
      for (const offer of [...framework.offers]) {
        if (!framework.offers.has(offer)) continue;
        offers.push(this.kernel.offers.messageOf(offer));
        add('offered', offer.holdings);
        yield;
      }
      for (const { chart, holdings } of launches) {
        if (chart.value !== 'unreachable') add('used', holdings);
        yield;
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
  return agent?.standing === 'active' || agent?.standing === 'registering';
}
