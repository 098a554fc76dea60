/**
 * What frameworks are told of their launched tasks: one status of a task at a time, in order, again until it is
 * acknowledged. A status is in the tree before it leaves this process.
 */

import { type CheckResults, HEALTH_REASON } from '../../../protocol/agents/check-results.ts';
import { limits } from '../../../protocol/core/limits.ts';
import type { TaskStatus } from '../../../protocol/frameworks/framework-api.ts';
import { waitStatusOf } from '../../../protocol/mesos/wait-status.ts';
import type { TaskState } from '../../../protocol/tasks/task-states.ts';
import type { PlantedBugs } from '../../core/planted.ts';
import type { Clock } from '../../ports/actor.ts';
import { containerStatusOf } from '../../shared/scheduler/container-status.ts';
import { uuidOf } from '../../shared/scheduler/status-uuid.ts';
import type { Framework } from '../frameworks/framework.ts';
import type { Chronicle } from '../metrics/recent/chronicle.ts';
import type { LaunchBook } from './book.ts';
import type { Launch } from './launch.ts';
import type { Fact } from './life.ts';

/** A framework that is there and does not acknowledge is told again after this long. */
const REPEAT_MS = 10_000;
/** Mesos waits twice as long each time, up to this. */
const REPEAT_MAX_MS = 600_000;
/** As many as a life has without an agent that comes and goes; of those in between the oldest are forgotten. */
export const PENDING_MAX = 5;
/** What a custom executor says in between may be results: of its task as many are kept as fit the room of the largest five. */
const PENDING_BYTES_MAX = PENDING_MAX * limits.statusDetailsBytes;

/** States that only frameworks with the capability understand. */
const capabilities: Readonly<Partial<Record<TaskState, string>>> = {
  TASK_KILLING: 'TASK_KILLING_STATE',
  TASK_UNREACHABLE: 'PARTITION_AWARE',
};

export class Statuses {
  private readonly clock: Clock;
  private readonly launches: LaunchBook;
  private readonly planted: PlantedBugs;
  private readonly chronicle: Chronicle;
  /** Those whose acknowledgement may be open: few of all that run. */
  private readonly told = new Set<Launch>();

  constructor(clock: Clock, launches: LaunchBook, chronicle: Chronicle, planted: PlantedBugs) {
    this.chronicle = chronicle;
    this.clock = clock;
    this.launches = launches;
    this.planted = planted;
  }

  /** The launch has come to the state that it has now. */
  add(launch: Launch, fact: Fact): void {
    const state = launch.chart.state!;
    if (!understands(launch.framework, state)) {
      if (state === 'TASK_UNREACHABLE')
        this.chronicle.status(launch, statusOf(launch, state, fact));
      return;
    }
    launch.statuses += 1;
    const uuid = uuidOf(launch.attemptId, launch.statuses);
    launch.pending.push({ ...statusOf(launch, state, fact), uuid });
    this.chronicle.status(launch, launch.pending.at(-1)!);
    // The first is under way already.
    while (isCrowded(launch)) launch.pending.splice(1, 1);
    if (launch.pending.length === 1) this.tell(launch);
  }

  /** Told once, at best effort, as in Mesos. */
  executorEnded({ framework, info }: Launch, { exitCode, signal = '' }: Fact): void {
    const status = waitStatusOf({ exitCode, signal });
    const which = { agent_id: info.agent_id, executor_id: info.task_id };
    framework.tell({
      type: 'FAILURE',
      failure: { ...which, ...(status !== undefined && { status }) },
    });
  }

  /** Whether this was the status that waited for it. */
  acknowledge(launch: Launch, uuid: string): boolean {
    if (launch.pending[0]?.uuid !== uuid) return false;
    launch.framework.activity.validCalls.add('ACKNOWLEDGE');
    launch.pending.shift();
    if (this.planted.has('status-skipped') && launch.pending.length > 1) launch.pending.shift();
    launch.toldAtMs = undefined;
    this.tell(launch);
    return true;
  }

  /** A framework has subscribed: whatever it has not acknowledged comes again. */
  tellAll(launches: Iterable<Launch>): void {
    for (const launch of launches) this.tell(launch);
  }

  tick(): void {
    const nowMs = this.clock.monotonicMs();
    for (const launch of this.told) {
      if (launch.pending.length === 0 || this.launches.get(launch.attemptId) !== launch) {
        this.told.delete(launch);
        continue;
      }
      const { toldAtMs = Number.NEGATIVE_INFINITY, repeatMs = REPEAT_MS, framework } = launch;
      if (nowMs - toldAtMs >= repeatMs)
        this.tell(launch, framework.stream?.isPatient ? 2 * repeatMs : REPEAT_MS);
    }
  }

  private tell(launch: Launch, repeatMs = REPEAT_MS): void {
    const status = launch.pending[0];
    if (status === undefined) return;
    this.told.add(launch);
    launch.toldAtMs = this.clock.monotonicMs();
    launch.repeatMs = Math.min(repeatMs, REPEAT_MAX_MS);
    launch.framework.tell({ type: 'UPDATE', update: { status } });
  }
}

function isCrowded({ pending, membership }: Launch): boolean {
  if (pending.length <= PENDING_MAX) return false;
  return !membership?.isCustom || Buffer.byteLength(JSON.stringify(pending)) > PENDING_BYTES_MAX;
}

export function understands(framework: Framework, state: TaskState): boolean {
  const needed = capabilities[state];
  return needed === undefined || framework.hasCapability(needed);
}

export function statusOf(launch: Launch, state: TaskState, fact: Fact): TaskStatus {
  return {
    task_id: launch.info.task_id,
    agent_id: launch.info.agent_id,
    state,
    source: fact.source ?? 'SOURCE_MASTER',
    timestamp: fact.atMs / 1000,
    // A bundled framework reads neither, and has very many tasks.
    ...(launch.updateNumber > 0 &&
      !launch.framework.isBundled && {
        executor_id: launch.info.task_id,
        container_status: containerStatusOf(launch),
      }),
    ...(launch.membership && { executor_id: { value: launch.membership.executorId } }),
    ...fact.details,
    ...(fact.reason !== undefined && { reason: fact.reason }),
    ...(fact.message !== undefined && { message: fact.message }),
    ...(fact.exitCode !== undefined && { exit_code: fact.exitCode }),
    ...(fact.notExecuted && { not_executed: true }),
    ...(fact.signal !== undefined && { signal: fact.signal }),
    ...(fact.used !== undefined && { used: fact.used }),
    ...(state === 'TASK_RUNNING' && launch.checks && inMesosWords(launch.checks)),
    ...(state === 'TASK_KILLED' && fact.reason === HEALTH_REASON && { healthy: false }),
  };
}

function inMesosWords({ failures, readiness }: CheckResults): Partial<TaskStatus> {
  return {
    ...(failures !== undefined && { healthy: failures === 0 }),
    ...(readiness !== undefined && { check_status: readiness }),
  };
}
