/** LAUNCH and LAUNCH_GROUP: makes launches of the tasks that a framework wants in place of its offers, or says what is wrong with each. */

import { assert } from '../../../../protocol/core/errors.ts';
import type { AttemptId } from '../../../../protocol/core/ids.ts';
import { limits } from '../../../../protocol/core/limits.ts';
import { type TaskInfo, taskInfo } from '../../../../protocol/frameworks/framework-api.ts';
import { fromMesos } from '../../../../protocol/resources/entries.ts';
import { contains, NOTHING, type Resources } from '../../../../protocol/resources/resources.ts';
import { imageOf } from '../../../../protocol/tasks/spec/container-info.ts';
import { limitProblem } from '../../../../protocol/tasks/spec/task-limits.ts';
import type { Clock } from '../../../ports/actor.ts';
import type { Agents } from '../../agents/agents.ts';
import type { LaunchBook } from '../../launches/book.ts';
import { newLaunchChart } from '../../launches/chart.ts';
import {
  readExecutor,
  taskOfExecutor,
  type WantedExecutor,
} from '../../launches/executors/description.ts';
import { attemptIdOf, encodeLaunch, type Launch, taskOfAttempt } from '../../launches/launch.ts';
import { attemptsPerAgentMax, type Holding, type Ledger } from '../../scheduling/ledger/ledger.ts';
import type { Volumes } from '../../volumes/volumes.ts';
import type { Framework } from '../framework.ts';
import { entriesLeftOf, type Offer } from '../offers/offers.ts';
import { invalid, lost, ofGroup, type Refusal, refuseTasks } from './refusals.ts';
import { keyOf, usedOf } from './reserving.ts';

export interface LaunchingDeps {
  readonly clock: Clock;
  readonly agents: Agents;
  readonly ledger: Ledger;
  readonly launches: LaunchBook;
  readonly volumes: Volumes;
  readonly orderLaunch: (launch: Launch) => void;
}

/** Of its znode: there must be room for the statuses that wait to be acknowledged. */
const LAUNCH_BYTES_MAX = 440 * 1024;

const TOO_MUCH = invalid('it uses more than was offered, or than is left of the offer');

/** A launch before it holds anything. */
type Plan = Pick<Launch, 'attemptId' | 'info' | 'executor' | 'membership'>;

export class Launching {
  private readonly deps: LaunchingDeps;
  private count = 0;

  constructor(deps: LaunchingDeps) {
    this.deps = deps;
  }

  /** One task, or those of a group: all with their executor, or nothing. */
  launch(offer: Offer, inputs: readonly unknown[], group?: { executor?: unknown }): void {
    const plans = this.plan(offer, inputs, group);
    const refusal = 'state' in plans ? plans : this.makeAll(offer, plans);
    if (refusal === undefined) return;
    const atMs = this.deps.clock.wallMs();
    refuseTasks(offer.framework, inputs, group ? ofGroup(refusal) : refusal, atMs);
  }

  private plan(
    offer: Offer,
    inputs: readonly unknown[],
    group?: { executor?: unknown },
  ): readonly Plan[] | Refusal {
    const { framework } = offer;
    const tasks: Plan[] = [];
    for (const input of inputs) {
      // What comes from this process is well formed.
      const info = framework.isBundled ? (input as TaskInfo) : readTask(input);
      if (typeof info === 'string') return invalid(info);
      const { value } = info.task_id;
      if (tasks.some((other) => other.info.task_id.value === value))
        return invalid(`two tasks of the group have the id ${value}`, {
          kind: 'taskTwice',
          taskId: value,
        });
      if (info.executor !== undefined && (group ?? info.command) !== undefined)
        return invalid(
          `the task ${value} has an executor beside its ${group ? 'group' : 'command'}: give only one`,
        );
      tasks.push({ attemptId: this.newAttemptId(framework, value), info });
    }
    const { executor } = group ?? tasks[0]!.info;
    if (group === undefined && executor === undefined) return tasks;
    const wanted = readExecutor(offer, executor, group !== undefined);
    if ('state' in wanted) return wanted;
    if (wanted.running?.chart.context.killRequested)
      return lost('REASON_EXECUTOR_TERMINATED', 'its executor is being shut down: launch it again');
    return this.underExecutor(offer, tasks, wanted, group !== undefined);
  }

  /** The executor first, where it is not there yet. */
  private underExecutor(
    { framework, agentId }: Offer,
    tasks: readonly Plan[],
    { executor, running }: WantedExecutor,
    isGroup: boolean,
  ): readonly Plan[] {
    const executorId = executor.executor_id.value;
    const attemptId = running?.attemptId ?? this.newAttemptId(framework, executorId);
    const membership = {
      executor: attemptId,
      executorId,
      isCustom: executor.type === 'CUSTOM',
      ...(isGroup && { group: tasks.map((task) => task.attemptId) }),
    };
    const members = tasks.map((task) => ({ ...task, membership }));
    if (running !== undefined) return members;
    return [{ attemptId, info: taskOfExecutor(executor, agentId), executor }, ...members];
  }

  private newAttemptId(framework: Framework, taskId: string): AttemptId {
    const attemptId = attemptIdOf(framework, taskId, this.deps.clock.wallMs(), ++this.count);
    if (attemptId === undefined)
      throw new TypeError(`the task id ${taskId} is none of a bundled framework`);
    return attemptId;
  }

  private makeAll(offer: Offer, plans: readonly Plan[]): Refusal | undefined {
    const made: Launch[] = [];
    let bytes = 0;
    const undo = () => {
      for (const { holdings } of made) this.putBack(offer, holdings);
    };
    for (const plan of plans) {
      const launch = this.make(offer, plan);
      if ('state' in launch) {
        undo();
        const refusal = launch === TOO_MUCH ? tooMuch(offer, plans) : launch;
        if (plans.length === 1) return refusal;
        const which = `${plan.executor ? 'executor' : 'task'} ${plan.info.task_id.value}`;
        return { ...refusal, message: `${which}: ${refusal.message}` };
      }
      made.push(launch);
      bytes += encodeLaunch(launch).length;
    }
    if (bytes > LAUNCH_BYTES_MAX) {
      undo();
      return invalid(`it is larger than ${LAUNCH_BYTES_MAX} bytes`);
    }
    for (const launch of made) {
      this.deps.launches.add(launch);
      this.deps.agents.assign(launch.agentId, launch.attemptId, launch);
      this.deps.orderLaunch(launch);
    }
    return undefined;
  }

  private refusalOf(offer: Offer, plan: Plan, resources: Resources): Refusal | undefined {
    const { agentId, framework } = offer;
    const { info, executor } = plan;
    const taskId = info.task_id.value;
    const named = info.agent_id.value;
    if (executor === undefined && framework.launches.has(taskId))
      return invalid('a task of this id was launched already, and its end is not acknowledged', {
        kind: 'taskTwice',
        taskId,
      });
    if (named !== agentId) {
      const cause = { kind: 'wrongAgent', taskId, named, expected: agentId } as const;
      return invalid(`its agent is ${named}, but the offer is of ${agentId}`, cause);
    }
    const owner = framework.isBundled ? answerTo(offer, plan.attemptId).user : framework.owner;
    const problem =
      (framework.isBundled ? undefined : problemOfSeals(info)) ??
      problemOfWhatRuns(plan) ??
      this.deps.volumes.problemOf(agentId, info, owner);
    if (problem !== undefined) return invalid(problem);
    if (!framework.isBundled && !this.hasRoom(offer, info)) return TOO_MUCH;
    // A task request that names only a limit may be booked with more.
    if (framework.isBundled) return undefined;
    const { cpus, mem } = info.limits ?? {};
    const ofLimits = limitProblem(resources, { cpus: cpus?.value, mem: mem?.value });
    return ofLimits === undefined ? undefined : invalid(ofLimits);
  }

  private make(offer: Offer, plan: Plan): Launch | Refusal {
    const { agentId, framework } = offer;
    const { attemptId, info, executor, membership } = plan;
    const resources = fromMesos(info.resources);
    const refusal = this.refusalOf(offer, plan, resources);
    if (refusal !== undefined) return refusal;
    if (framework.endedLaunches >= limits.endsPerFramework && !framework.isBundled)
      return lost(
        'REASON_INSUFFICIENT_RESOURCES',
        `${framework.endedLaunches} tasks of the framework have ended without an acknowledgement: acknowledge their updates first`,
      );
    const holdings = this.take(offer, attemptId, info);
    const [first] = holdings;
    if (first === undefined)
      return lost(
        'REASON_INSUFFICIENT_RESOURCES',
        `agent ${agentId} has ${attemptsPerAgentMax} attempts already`,
      );
    return {
      framework,
      attemptId,
      info,
      executor,
      membership,
      agentId,
      resources,
      role: offer.role,
      user: first.user,
      kind: first.kind,
      priority: first.priority,
      stagedAtMs: this.deps.clock.wallMs(),
      chart: newLaunchChart(),
      updateNumber: 0,
      statuses: 0,
      pending: [],
      decided: false,
      holdings,
    };
  }

  private hasRoom({ holdings }: Offer, info: TaskInfo): boolean {
    const there = new Map([...holdings].map((holding) => [keyOf(holding.books), holding]));
    return [...usedOf(info.resources)].every(([key, resources]) =>
      contains(there.get(key)?.resources ?? NOTHING, resources),
    );
  }

  /**
   * Out of the offer; none: the agent has too many attempts. A bundled framework launches what it has asked for, request
   * by request.
   */
  private take(offer: Offer, attemptId: AttemptId, info: TaskInfo): readonly Holding[] {
    const { holdings, framework } = offer;
    if (framework.isBundled) {
      const holding = answerTo(offer, attemptId);
      holdings.delete(holding);
      return [holding];
    }
    const taken: Holding[] = [];
    for (const [key, resources] of usedOf(info.resources)) {
      // Who needs nothing, as many an executor, takes that of anything.
      const whole = [...holdings].find(({ books }) => keyOf(books) === key) ?? [...holdings][0];
      const part = whole && this.deps.ledger.part(whole, resources);
      if (part === undefined) {
        this.putBack(offer, taken);
        return [];
      }
      taken.push(part);
    }
    return taken;
  }

  /** Of a framework elsewhere an offer is one piece, out of which the next task is cut. */
  private putBack({ framework, holdings }: Offer, taken: readonly Holding[]): void {
    for (const holding of taken) {
      const whole = [...holdings].find(({ books }) => books === holding.books);
      if (framework.isBundled || whole === undefined) holdings.add(holding);
      else this.deps.ledger.join(whole, holding);
    }
  }
}

/** What a bundled framework was offered for this task. */
function answerTo({ requests, answers, holdings }: Offer, attemptId: AttemptId): Holding {
  const taskId: string = taskOfAttempt(attemptId);
  // Deps of a gang may share an agent, and have the same there.
  const index = requests.findIndex(
    ({ requestId }, at) => requestId === taskId && holdings.has(answers[at]!),
  );
  const holding = answers[index];
  assert(holding !== undefined, `${attemptId} was asked for`);
  return holding;
}

function tooMuch(offer: Offer, plans: readonly Plan[]): Refusal {
  if (offer.wasLent) {
    const message = 'the offer was shared with others, who have got some of it first';
    return lost('REASON_INVALID_OFFERS', message, { kind: 'offerVoid', offerId: offer.id });
  }
  const wanted = plans.flatMap(({ info }) => info.resources);
  const offered = entriesLeftOf(offer);
  return { ...TOO_MUCH, cause: { kind: 'tooMuch', wanted, offered, role: offer.role } };
}

/** Or what is wrong with its form. */
function readTask(input: unknown): TaskInfo | string {
  const parsed = taskInfo.safeParse(input);
  if (parsed.success) return parsed.data;
  const { path, message } = parsed.error.issues[0]!;
  return `the field ${path.join('.')} is not valid: ${message}`;
}

/** With what it has copied from the task of another, its own task would be given that one's variables. */
function problemOfSeals({ command }: TaskInfo): string | undefined {
  if ((command?.sealed ?? command?.secrets ?? command?.secrets_id) === undefined) return undefined;
  return 'only submitted tasks bring sealed variables or secrets along: give it an environment';
}

function problemOfWhatRuns({ info, executor, membership }: Plan): string | undefined {
  if (executor !== undefined) return undefined;
  if (membership?.isCustom)
    return info.volumes?.length || info.resources.some(({ disk }) => disk)
      ? 'it runs in the sandbox of its executor: give the volume to the executor'
      : undefined;
  if (info.command === undefined) return 'it has no command';
  if (info.command.value || imageOf(info.container) !== undefined) return undefined;
  return info.command.shell ? 'its command is empty' : 'its command names no program';
}
