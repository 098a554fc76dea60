/**
 * Processes status updates from agents. An update is committed and then acknowledged; a duplicate
 * is only acknowledged.
 *
 * Updates are identified by attempt and number. An update for an attempt that is no longer active
 * is acknowledged too, so that the agent drops it; if the attempt still runs, the agent is told to
 * abandon it. The bundled framework sees such an update first, because a success still counts.
 */

import type { AttemptState, StatusUpdate } from '#protocol/agents/messages.ts';
import { assert } from '#protocol/core/errors.ts';
import type { AgentId, AttemptId } from '#protocol/core/ids.ts';
import { isFinal, refusalReasons } from '#protocol/tasks/task-states.ts';
import type { SkippedRecords } from '../../client/system/skipped-records.ts';
import type { Launch } from '../model/launch.ts';
import type { LaunchEventType } from '../model/launch-chart.ts';
import type { WriteBatcher } from '../persistence/write-batcher.ts';
import type { LendingPass } from '../scheduling/lending/lending-pass.ts';
import type { AgentMessenger } from '../state/agent-messenger.ts';
import type { AgentRegistry } from '../state/agent-registry.ts';
import type { EventBus } from '../state/event-bus.ts';
import type { LaunchStore } from '../state/launch-store.ts';
import type { VolumeManager } from '../volumes/volume-manager.ts';
import type { LaunchLifecycle } from './lifecycle.ts';
import type { ObstacleTracker } from './obstacles.ts';

/**
 * Undefined means no transition: an agent may start a kill on its own, at the task's time limit.
 */
const eventByState: Readonly<Record<AttemptState, LaunchEventType | undefined>> = {
  TASK_STARTING: 'ATTEMPT_STARTING',
  TASK_RUNNING: 'ATTEMPT_RUNNING',
  TASK_KILLING: undefined,
  TASK_FINISHED: 'ATTEMPT_FINISHED',
  TASK_FAILED: 'ATTEMPT_FAILED',
  TASK_KILLED: 'ATTEMPT_KILLED',
  TASK_LOST: 'ATTEMPT_LOST',
};

/**
 * Whether the update is the agent's rejection of a launch, which is the attempt's first update
 * unless the launch has hung.
 */
export function isLaunchRejection({ number, state, reason, obstacle }: StatusUpdate): boolean {
  // An obstacle is something that the task needs and the host lacks, such as a mounted directory.
  // The agent may find it only while the launch hangs, after it has reported TASK_STARTING.
  if (obstacle !== undefined) return true;
  return (
    number === 1 && state === 'TASK_LOST' && reason !== undefined && refusalReasons.includes(reason)
  );
}

/** Keeps the launch's record within the znode size limit. */
const MESSAGE_CHARACTERS = 2048;

function withShortMessage(update: StatusUpdate): StatusUpdate {
  const { message } = update;
  if (message === undefined || message.length <= MESSAGE_CHARACTERS) return update;
  return { ...update, message: `${message.slice(0, MESSAGE_CHARACTERS - 1)}…` };
}

/** Adds the eviction reason, which the agent does not know. */
function withEvictionReason(
  { evictionReason, evictedWith, agentId, revocable }: Launch,
  update: StatusUpdate,
): StatusUpdate {
  if (evictionReason === undefined || update.state !== 'TASK_KILLED') return update;
  const preempted =
    revocable === 'lent'
      ? "evicted: it was revocable, and its role's limits left no room for it"
      : 'preempted for a role that was below its guarantee';
  // The ranks of a gang are evicted together. If the drain was on another rank's agent,
  // `evictedWith` names that agent.
  const message =
    evictionReason === 'REASON_AGENT_DRAINING'
      ? `the agent ${evictedWith ?? agentId} is drained`
      : preempted;
  return { ...update, reason: evictionReason, message };
}

/** As in Mesos, a preempted task of an external framework is reported as lost, not as killed. */
function chooseEvent(
  { evictionReason, framework }: Launch,
  { state, details, reason }: StatusUpdate,
) {
  // Also as in Mesos, the task stays in staging while its files and image are fetched; see
  // `synthesizeStarting`. An update has `details` only if a custom executor has sent it, and that
  // executor's TASK_STARTING is passed on.
  if (state === 'TASK_STARTING' && details === undefined && !framework.isBundled) return undefined;
  // `evictionReason` is set if we have evicted the task. An agent also evicts revocable tasks on
  // its own, for example when an ordinary task needs their memory, and then says so in `reason`.
  const isLost =
    (evictionReason ?? reason) === 'REASON_CONTAINER_PREEMPTED' && !framework.isBundled;
  return isLost && state === 'TASK_KILLED' ? 'ATTEMPT_LOST' : eventByState[state];
}

export class StatusUpdateHandler {
  /** Gets the updates of attempts that have no launch. */
  onLateUpdate: ((agentId: AgentId, update: StatusUpdate) => void) | undefined;
  /**
   * Acknowledgements of this turn. They are cumulative: one covers all of an attempt's updates up
   * to its number.
   */
  private acknowledgements = new Map<
    string,
    { agentId: AgentId; attemptId: AttemptId; number: number }
  >();
  private readonly deps: {
    readonly launches: LaunchStore;
    readonly agents: AgentRegistry;
    readonly launchLifecycle: LaunchLifecycle;
    readonly lending: LendingPass;
    readonly obstacles: ObstacleTracker;
    readonly eventBus: EventBus;
    readonly messenger: AgentMessenger;
    readonly writes: WriteBatcher;
    readonly volumes: VolumeManager;
    readonly skipped: SkippedRecords;
  };

  constructor(deps: StatusUpdateHandler['deps']) {
    this.deps = deps;
  }

  receive(agentId: AgentId, update: StatusUpdate): void {
    const launch = this.deps.agents.get(agentId)?.attempts.get(update.attemptId);
    if (launch === undefined) {
      this.deps.eventBus.counts.add('updates of unknown tasks');
      // An orphan is an attempt that the agent has reported, but that belongs to no launch. Its
      // resources stay allocated until it ends.
      if (isFinal(update.state)) this.deps.agents.releaseOrphan(agentId, update.attemptId);
      // We do not know the attempt because the record of its task is damaged. A later leader
      // continues it once the record is repaired, so the agent must keep the process and its
      // updates.
      if (this.deps.skipped.awaitsRepair(update.attemptId)) return;
      this.onLateUpdate?.(agentId, update);
      this.acknowledge(agentId, update);
      if (!isFinal(update.state)) this.abandon(agentId, update);
      return;
    }
    if (update.number > launch.updateNumber) this.apply(launch, update);
    this.acknowledge(agentId, update);
  }

  private apply(launch: Launch, received: StatusUpdate): void {
    const update = withShortMessage(received);
    this.deps.obstacles.onUpdate(launch, update);
    launch.updateNumber = update.number;
    const event = chooseEvent(launch, update);
    launch.agentIp ??= this.deps.agents.get(launch.agentId)?.info?.ip;
    launch.pid ??= update.pid;
    this.deps.volumes.onStatus(launch, update);
    // The attempt runs on cpus that the agent had reported as unused, and it got too little cpu
    // time or was rejected. That report was wrong, so we pause lending there for a fixed time,
    // which is long enough for the next report to arrive.
    if (launch.loan !== undefined && (update.revocation === 'starved' || isLaunchRejection(update)))
      this.deps.lending.pause(launch.agentId);
    this.synthesizeStarting(launch, update);
    if (update.container !== undefined) launch.container = update.container;
    if (update.checks !== undefined) launch.checks = update.checks;
    // A running task reports TASK_RUNNING again when the result of a check changes, or when its
    // custom executor sends another status. That is no transition, but the framework must get it.
    // Likewise, a task with a source reports TASK_STARTING again for each step of its launch.
    const isRepeatable =
      update.state === 'TASK_RUNNING'
        ? (update.checks ?? update.details)
        : update.state === 'TASK_STARTING' && launch.info.command?.source;
    if (isRepeatable && launch.chart.state === update.state)
      this.deps.launchLifecycle.sendStatus(launch, { ...update, source: 'SOURCE_EXECUTOR' });
    else if (event !== undefined && this.deps.launchLifecycle.accepts(launch, event))
      this.deps.launchLifecycle.send(launch, event, {
        ...withEvictionReason(launch, update),
        source: 'SOURCE_EXECUTOR',
      });
    else {
      // For example, a task that is being killed stays in that state when its attempt reports that
      // it has started.
      assert(
        !isFinal(update.state),
        `attempt ${launch.attemptId} cannot accept ${update.state} in its current state`,
      );
      this.deps.launches.markDirty(launch);
    }
  }

  /**
   * Frameworks expect TASK_STARTING with the agent's address before TASK_RUNNING of every command;
   * proxies take their routes from it. The master synthesizes it, which saves the agent an update.
   * A custom executor sends its own.
   */
  private synthesizeStarting(launch: Launch, { pid, details, atMs }: StatusUpdate): void {
    if (pid === undefined || details !== undefined || launch.framework.isBundled) return;
    // Clients order statuses by timestamp.
    const transition = { atMs: atMs - 1, source: 'SOURCE_EXECUTOR' } as const;
    if (launch.chart.value === 'staging')
      this.deps.launchLifecycle.send(launch, 'ATTEMPT_STARTING', transition);
  }

  /** Call at the end of a turn: acknowledges the turn's updates once they are committed. */
  acknowledgeReceived(): void {
    if (this.acknowledgements.size === 0) return;
    const { acknowledgements } = this;
    this.acknowledgements = new Map();
    this.deps.writes.afterCommit(() => {
      for (const { agentId, attemptId, number } of acknowledgements.values())
        this.deps.messenger.send(agentId, { type: 'acknowledge', attemptId, number });
    });
  }

  private acknowledge(agentId: AgentId, { attemptId, number }: StatusUpdate): void {
    // The agent of a joined host is not trusted, and can send an update with the id of another
    // agent's attempt, which `receive` acknowledges as unknown. With one entry per attempt, it
    // could replace the other agent's acknowledgement, or raise its number so that the other agent
    // drops updates that we never got. So the key includes the agent.
    const key = `${agentId} ${attemptId}`;
    const before = this.acknowledgements.get(key)?.number ?? 0;
    this.acknowledgements.set(key, { agentId, attemptId, number: Math.max(before, number) });
  }

  private abandon(agentId: AgentId, { attemptId }: StatusUpdate): void {
    this.deps.writes.afterCommit(() =>
      this.deps.messenger.send(agentId, { type: 'abandon', attemptId }),
    );
  }
}
