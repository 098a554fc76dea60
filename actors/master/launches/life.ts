/**
 * Lives the launched tasks: sends a fact to a launch's chart, carries out the actions that the chart names, and hands
 * what happened to the framework as a status. Nothing here leaves before it is decided (see writes.ts).
 */

import { launchMachine } from '../../../machines/scheduling/launch.ts';
import type { StatusUpdate } from '../../../protocol/agents/orders.ts';
import { assert } from '../../../protocol/core/errors.ts';
import type { TaskStatus } from '../../../protocol/frameworks/framework-api.ts';
import type { TaskReason } from '../../../protocol/tasks/task-states.ts';
import { ShownGroup } from '../../core/inspected-group.ts';
import type { PlantedBugs } from '../../core/planted.ts';
import type { Clock } from '../../ports/actor.ts';
import type { Inspection } from '../../ports/inspection.ts';
import type { Agents } from '../agents/agents.ts';
import type { Ledger } from '../scheduling/ledger/ledger.ts';
import type { LaunchBook } from './book.ts';
import { type LaunchAction, type LaunchEventType, launchChart } from './chart.ts';
import type { Launch } from './launch.ts';
import type { Statuses } from './statuses.ts';

/** What is known about a change, apart from the change itself. */
export interface Fact {
  readonly atMs: number;
  readonly source?: TaskStatus['source'];
  readonly reason?: TaskReason;
  readonly message?: string;
  readonly exitCode?: number;
  readonly notExecuted?: boolean;
  readonly details?: StatusUpdate['details'];
  readonly used?: StatusUpdate['used'];
  readonly signal?: string;
}

export interface LaunchLifeDeps {
  readonly clock: Clock;
  readonly launches: LaunchBook;
  readonly ledger: Ledger;
  readonly agents: Agents;
  readonly statuses: Statuses;
  readonly planted: PlantedBugs;
  readonly inspection?: Inspection | undefined;
  readonly orderKill: (launch: Launch) => void;
  readonly forgotten: (launch: Launch) => void;
}

export class LaunchLife {
  private readonly deps: LaunchLifeDeps;
  private shown: ShownGroup<Launch> | undefined;

  constructor(deps: LaunchLifeDeps) {
    this.deps = deps;
  }

  /** The book has all launches that were there before: from now on they can be inspected. */
  recovered(): void {
    const { inspection, launches } = this.deps;
    if (inspection === undefined) return;
    const shown = new ShownGroup<Launch>(inspection, {
      kind: 'launch',
      machine: launchMachine,
      book: launches,
      describe: ({ attemptId, chart, sinceMs, stagedAtMs }) => ({
        id: attemptId,
        snapshot: chart.snapshot,
        sinceMs: sinceMs ?? stagedAtMs,
      }),
    });
    this.shown = shown;
    launches.added = (launch) => shown.began(launch);
  }

  /** The leadership is over. */
  end(): void {
    this.shown?.leave();
  }

  knows(launch: Launch, event: LaunchEventType): boolean {
    return launchChart.knows(launch.chart, event);
  }

  /** Throws InvariantError when the launch's state does not know the event. */
  send(launch: Launch, event: LaunchEventType, fact: Fact): void {
    const before = launch.chart;
    const { next, actions } = launchChart.advance(before, event);
    launch.chart = next;
    if (next.value !== before.value) launch.sinceMs = fact.atMs;
    this.shown?.changed(launch, event);
    for (const action of actions) this.carryOut(action, launch);
    if (next.isFinal) return;
    this.deps.launches.changed(launch);
    if (launch.executor !== undefined && next.region === 'ended')
      this.deps.statuses.executorEnded(launch, fact);
    if (launch.framework.isTornDown || launch.executor !== undefined) this.acknowledged(launch);
    else if (next.state !== before.state) this.deps.statuses.add(launch, fact);
    if (this.deps.planted.has('launch-forgotten-before-acknowledgement')) this.forgetAtOnce(launch);
  }

  /** Its checks, or its executor, have something new to say; its state stays. */
  checked(launch: Launch, fact: Fact): void {
    this.deps.launches.changed(launch);
    this.deps.statuses.add(launch, fact);
  }

  /** It is to be killed already: sooner now. */
  shortenKill(launch: Launch, graceMs: number): void {
    launch.killGraceMs = graceMs;
    this.deps.launches.changed(launch);
    this.deps.orderKill(launch);
  }

  /** Call when the framework has acknowledged a status: the end of an ended launch may have been the last. */
  acknowledged(launch: Launch): void {
    this.deps.launches.changed(launch);
    if (launch.chart.region === 'ended' && launch.pending.length === 0)
      this.send(launch, 'END_ACKNOWLEDGED', { atMs: this.deps.clock.wallMs() });
  }

  private forgetAtOnce(launch: Launch): void {
    if (launch.chart.region === 'ended' && !launch.framework.isBundled)
      this.send(launch, 'END_ACKNOWLEDGED', { atMs: this.deps.clock.wallMs() });
  }

  private carryOut(action: LaunchAction, launch: Launch): void {
    switch (action) {
      case 'orderKill':
        this.deps.orderKill(launch);
        return;
      case 'freeResources':
        this.freeResources(launch);
        return;
      case 'forget':
        launch.framework.endedLaunches -= 1;
        this.deps.launches.remove(launch);
        this.deps.forgotten(launch);
        return;
      default:
        action satisfies never;
    }
  }

  private freeResources(launch: Launch): void {
    const { ledger, agents, planted } = this.deps;
    const { agentId, attemptId, holdings, framework } = launch;
    framework.endedLaunches += 1;
    agents.unassign(agentId, attemptId);
    assert(holdings.length > 0, `the attempt ${attemptId} holds its resources until it ends`);
    launch.holdings = [];
    for (const holding of holdings) {
      if (planted.has('room-not-told')) ledger.giveInSilence(holding);
      else ledger.give(holding);
      if (planted.has('resource-freed-twice')) ledger.giveTwice(holding);
    }
  }
}
