/**
 * Status updates of agents: written, then acknowledged; repeats are acknowledged again and change nothing.
 *
 * An update is matched by its attempt and number. One of an attempt that is not live any more is
 * acknowledged too, so that the agent forgets it, and what still runs there is given up.
 */

import type { AttemptState, StatusUpdate } from '../../../protocol/agents/orders.ts';
import { assert } from '../../../protocol/core/errors.ts';
import type { AgentId, AttemptId } from '../../../protocol/core/ids.ts';
import { isFinal, refusalReasons } from '../../../protocol/tasks/task-states.ts';
import type { PlantedBugs } from '../../core/planted.ts';
import type { Agents } from '../agents/agents.ts';
import type { Orders } from '../agents/orders.ts';
import type { Writes } from '../leadership/writes.ts';
import type { Chronicle } from '../metrics/recent/chronicle.ts';
import type { LaunchBook } from './book.ts';
import type { LaunchEventType } from './chart.ts';
import type { Launch } from './launch.ts';
import type { LaunchLife } from './life.ts';

/** Undefined: the chart does not change (an agent may kill by itself, when the time is up). */
const eventOf: Readonly<Record<AttemptState, LaunchEventType | undefined>> = {
  TASK_STARTING: 'ATTEMPT_STARTING',
  TASK_RUNNING: 'ATTEMPT_RUNNING',
  TASK_KILLING: undefined,
  TASK_FINISHED: 'ATTEMPT_FINISHED',
  TASK_FAILED: 'ATTEMPT_FAILED',
  TASK_KILLED: 'ATTEMPT_KILLED',
  TASK_LOST: 'ATTEMPT_LOST',
};

/** The agent did not start it, and says so with the attempt's first word. */
export function isRefusal({ number, state, reason }: StatusUpdate): boolean {
  return (
    number === 1 && state === 'TASK_LOST' && reason !== undefined && refusalReasons.includes(reason)
  );
}

/** What an agent says must not outgrow a znode. */
const MESSAGE_CHARACTERS = 2048;

function withShortMessage(update: StatusUpdate): StatusUpdate {
  const { message } = update;
  if (message === undefined || message.length <= MESSAGE_CHARACTERS) return update;
  return { ...update, message: `${message.slice(0, MESSAGE_CHARACTERS - 1)}…` };
}

/** The agent knows only that it was to be killed. */
function factOf({ takenBack, agentId }: Launch, update: StatusUpdate): StatusUpdate {
  if (takenBack === undefined || update.state !== 'TASK_KILLED') return update;
  const message =
    takenBack === 'REASON_AGENT_DRAINING'
      ? `the agent ${agentId} is drained`
      : 'another role was owed its resources';
  return { ...update, reason: takenBack, message };
}

/** As in Mesos a framework's task that was preempted is lost, and not killed. */
function eventFor({ takenBack, framework }: Launch, { state, details }: StatusUpdate) {
  // Also as in Mesos, it is staging while its files and its image are fetched: see `tellStarting`.
  if (state === 'TASK_STARTING' && details === undefined && !framework.isBundled) return undefined;
  const isLost = takenBack === 'REASON_CONTAINER_PREEMPTED' && !framework.isBundled;
  return isLost && state === 'TASK_KILLED' ? 'ATTEMPT_LOST' : eventOf[state];
}

export class StatusUpdates {
  /** Of this turn: one acknowledgement covers an attempt's updates up to its number. */
  private acknowledgements = new Map<
    string,
    { agentId: AgentId; attemptId: AttemptId; number: number }
  >();
  private readonly parts: {
    readonly launches: LaunchBook;
    readonly agents: Agents;
    readonly life: LaunchLife;
    readonly chronicle: Chronicle;
    readonly orders: Orders;
    readonly writes: Writes;
    readonly planted: PlantedBugs;
  };

  constructor(parts: StatusUpdates['parts']) {
    this.parts = parts;
  }

  receive(agentId: AgentId, update: StatusUpdate): void {
    const launch = this.parts.agents.get(agentId)?.attempts.get(update.attemptId);
    if (launch === undefined) {
      this.parts.chronicle.counts.add('updates of unknown tasks');
      this.acknowledge(agentId, update);
      if (isFinal(update.state)) this.parts.agents.strayEnded(agentId, update.attemptId);
      else this.giveUp(agentId, update);
      return;
    }
    if (update.number > launch.updateNumber) this.take(launch, update);
    this.acknowledge(agentId, update);
  }

  private take(launch: Launch, received: StatusUpdate): void {
    const update = withShortMessage(received);
    launch.updateNumber = update.number;
    const event = eventFor(launch, update);
    launch.agentIp ??= this.parts.agents.get(launch.agentId)?.info?.ip;
    launch.pid ??= update.pid;
    this.tellStarting(launch, update);
    if (update.container !== undefined) launch.container = update.container;
    if (update.checks !== undefined) launch.checks = update.checks;
    if (
      (update.checks ?? update.details) &&
      update.state === 'TASK_RUNNING' &&
      launch.chart.state === update.state
    )
      this.parts.life.checked(launch, { ...update, source: 'SOURCE_EXECUTOR' });
    else if (event !== undefined && this.parts.life.knows(launch, event))
      this.parts.life.send(launch, event, { ...factOf(launch, update), source: 'SOURCE_EXECUTOR' });
    else {
      // A task that is being killed stays so when its attempt reports that it has started.
      assert(!isFinal(update.state), `attempt ${launch.attemptId} does not know ${update.state}`);
      this.parts.launches.changed(launch);
    }
  }

  /**
   * Frameworks hear TASK_STARTING before TASK_RUNNING of every command, with the address of its agent: proxies take
   * their routes from it. It is made here, so it costs the agent nothing. A custom executor speaks for itself.
   */
  private tellStarting(launch: Launch, { pid, details, atMs }: StatusUpdate): void {
    if (pid === undefined || details !== undefined || launch.framework.isBundled) return;
    // Clients find the latest status by its time.
    const fact = { atMs: atMs - 1, source: 'SOURCE_EXECUTOR' } as const;
    if (launch.chart.value === 'staging') this.parts.life.send(launch, 'ATTEMPT_STARTING', fact);
  }

  /** At the end of a turn: what was received in it is acknowledged once it is decided. */
  acknowledgeReceived(): void {
    if (this.acknowledgements.size === 0) return;
    const { acknowledgements } = this;
    this.acknowledgements = new Map();
    this.parts.writes.afterwards(() => {
      for (const { agentId, attemptId, number } of acknowledgements.values())
        this.parts.orders.send(agentId, { type: 'acknowledge', attemptId, number });
    });
  }

  private acknowledge(agentId: AgentId, { attemptId, number }: StatusUpdate): void {
    if (this.parts.planted.has('update-forgotten-before-acknowledgement'))
      this.parts.orders.send(agentId, { type: 'acknowledge', attemptId, number });
    // Another agent may name the same attempt.
    const key = `${agentId} ${attemptId}`;
    const before = this.acknowledgements.get(key)?.number ?? 0;
    this.acknowledgements.set(key, { agentId, attemptId, number: Math.max(before, number) });
  }

  private giveUp(agentId: AgentId, { attemptId }: StatusUpdate): void {
    this.parts.writes.afterwards(() =>
      this.parts.orders.send(agentId, { type: 'giveUp', attemptId }),
    );
  }
}
