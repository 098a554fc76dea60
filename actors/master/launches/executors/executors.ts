/**
 * Executors of frameworks at the master. Each is a launch of its own, so it is booked, kept in the tree, drained and torn
 * down as a task is; a default one is never ordered, since its agent runs the tasks itself (docs/decisions/0039).
 *
 * The agent ends a broken group, also while no master leads. What it cannot know, as a task whose order never came,
 * is made up for here.
 */

import type { AgentMessages, Membership, OrderBody } from '../../../../protocol/agents/orders.ts';
import { DEFAULT_ROLE } from '../../../../protocol/cluster/role-names.ts';
import type { AgentId, AttemptId } from '../../../../protocol/core/ids.ts';
import { refusalReasons, type TaskReason } from '../../../../protocol/tasks/task-states.ts';
import type { Clock } from '../../../ports/actor.ts';
import type { Orders } from '../../agents/orders.ts';
import type { Framework } from '../../frameworks/framework.ts';
import type { Volumes } from '../../volumes/volumes.ts';
import type { LaunchBook } from '../book.ts';
import type { Launch } from '../launch.ts';
import type { LaunchLife } from '../life.ts';

export interface ExecutorsDeps {
  readonly clock: Clock;
  readonly launches: LaunchBook;
  readonly life: LaunchLife;
  readonly orders: Orders;
  readonly volumes: Volumes;
  readonly afterwards: (effect: () => void) => void;
}

interface Named {
  readonly agent_id: { readonly value: string };
  readonly executor_id: { readonly value: string };
}

/** Of a task that no executor was ever given. */
const neverGiven: readonly (TaskReason | undefined)[] = [
  ...refusalReasons,
  'REASON_TASK_KILLED_DURING_LAUNCH',
  'REASON_TASK_INVALID',
];

/** Mesos' default executor ends so long after its last task: the next group may still use it. */
const LINGER_MS = 1_000;

type OrderFields = Partial<Extract<OrderBody, { type: 'launch' }>>;

export class Executors {
  /** Default executors without a task, and whether their time is over. */
  private readonly idle = new WeakMap<Launch, { isOver: boolean }>();
  private readonly deps: ExecutorsDeps;

  constructor(deps: ExecutorsDeps) {
    this.deps = deps;
  }

  /** As in Mesos, nothing happens for one that is not known. */
  shutDown(framework: Framework, named: Named): void {
    this.kill(find(framework, named) ?? commandOf(framework, named));
  }

  /** At best effort, as is the way back. */
  messageTo(framework: Framework, message: Named & { readonly data: string }): void {
    const launch = find(framework, message);
    if (launch?.executor?.type !== 'CUSTOM') return;
    const { agentId, attemptId } = launch;
    const { afterwards, orders } = this.deps;
    framework.activity.validCalls.add('MESSAGE');
    // Behind the launches that were asked for before it.
    afterwards(() => orders.send(agentId, { type: 'message', attemptId, data: message.data }));
  }

  messageFrom({ agentId, attemptId, data }: AgentMessages['message']): void {
    const launch = this.deps.launches.get(attemptId);
    if (launch?.executor === undefined || launch.agentId !== agentId) return;
    const { agent_id, task_id: executor_id } = launch.info;
    launch.framework.tell({ type: 'MESSAGE', message: { agent_id, executor_id, data } });
  }

  /** What a launch order says beside the TaskInfo. */
  orderFields(launch: Launch): OrderFields | undefined {
    const { framework, role, membership } = launch;
    const ties = this.tiesOf(launch);
    if (framework.isBundled) return role === DEFAULT_ROLE ? ties : { ...ties, origin: { role } };
    const above =
      membership?.isCustom === false ? this.deps.launches.get(membership.executor) : undefined;
    // Each order has them, so what can be large is left out.
    const executor = above?.executor && {
      ...above.executor,
      data: undefined,
      container: undefined,
    };
    const described = { ...framework.info, id: { value: framework.id }, labels: undefined };
    return { ...ties, origin: { role, framework: described, executor } };
  }

  private tiesOf(launch: Launch): OrderFields | undefined {
    const { membership, executor, framework } = launch;
    const volumes = this.deps.volumes.usedBy(launch);
    if (executor !== undefined) {
      const framework_info = { ...framework.info, id: { value: framework.id } };
      return { volumes, program: { executor_info: executor, framework_info } };
    }
    if (membership === undefined) return volumes.length > 0 ? { volumes } : undefined;
    // A default executor has no sandbox in which its tasks could find them.
    const shared = membership.isCustom ? undefined : this.deps.launches.get(membership.executor);
    if (shared !== undefined) volumes.push(...this.deps.volumes.usedBy(shared));
    return { volumes, membership };
  }

  /** Once a turn, before its writes: what follows from the changes of executors and their tasks. */
  settle(): void {
    const { unsettled } = this.deps.launches;
    for (const launch of unsettled) {
      unsettled.delete(launch);
      const { membership, chart } = launch;
      if (membership === undefined) this.settleExecutor(launch);
      else if (!chart.isActive) this.taskEnded(launch, membership);
    }
  }

  private taskEnded(launch: Launch, { executor, group = [], isCustom }: Membership): void {
    const { launches } = this.deps;
    const isBroken = isCustom
      ? neverGiven.includes(launch.pending.at(-1)?.reason)
      : launch.chart.region === 'ended' && launch.chart.state !== 'TASK_FINISHED';
    if (isBroken) for (const attemptId of group) this.kill(launches.get(attemptId));
    const own = launches.get(executor);
    if (own !== undefined) launches.unsettled.add(own);
  }

  private settleExecutor(launch: Launch): void {
    const { chart, executor, attemptId } = launch;
    if (chart.isActive && executor!.type === 'CUSTOM') return;
    const tasks = this.activeTasksOf(attemptId);
    if (tasks.length > 0) this.idle.delete(launch);
    if (chart.isActive && tasks.length === 0) {
      if (this.lingers(launch)) return;
      const { life, clock } = this.deps;
      life.send(launch, 'ATTEMPT_FINISHED', { atMs: clock.wallMs(), exitCode: 0 });
    } else if (!chart.isActive || chart.context.killRequested)
      for (const task of tasks) {
        task.takenBack ??= launch.takenBack;
        this.kill(task);
      }
  }

  private lingers(launch: Launch): boolean {
    if (!launch.framework.stream?.isPatient || launch.chart.context.killRequested) return false;
    const known = this.idle.get(launch);
    if (known !== undefined) return !known.isOver;
    const time = { isOver: false };
    this.idle.set(launch, time);
    this.deps.clock.after(LINGER_MS, () => {
      time.isOver = true;
      this.deps.launches.unsettled.add(launch);
    });
    return true;
  }

  private activeTasksOf(executor: AttemptId): readonly Launch[] {
    return [...this.deps.launches.tasksOf(executor)].filter(({ chart }) => chart.isActive);
  }

  private kill(launch: Launch | undefined): void {
    const { life, clock } = this.deps;
    if (launch === undefined || !launch.chart.isActive || launch.chart.context.killRequested)
      return;
    life.send(launch, 'KILL_REQUESTED', { atMs: clock.wallMs(), reason: 'REASON_TASK_KILLED' });
  }
}

/** A task with a command is its own executor, under the same id. */
function commandOf({ launches }: Framework, { agent_id, executor_id }: Named): Launch | undefined {
  const launch = launches.get(executor_id.value);
  return launch?.agentId === agent_id.value && !launch.membership ? launch : undefined;
}

function find({ executors }: Framework, { agent_id, executor_id }: Named): Launch | undefined {
  return executors.get(agent_id.value as AgentId)?.get(executor_id.value);
}
