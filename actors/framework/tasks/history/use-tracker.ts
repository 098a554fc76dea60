/**
 * Derives which tasks are in use, so that their records, output and artifacts stay
 * (docs/design/tasks.md#retention). A task is in use while its array, its workflow or a dependent
 * task has not ended. Tasks are named by ranges of their numbers, so an array of a million elements
 * costs one number.
 */

import { z } from 'zod';
import type { BundledDeps } from '#actors/client/system/bundled-framework.ts';
import { RecordStore } from '#actors/client/system/record-store.ts';
import type { TreeReader } from '#actors/client/tree-reader.ts';
import { getTrustedClock } from '#actors/core/retention-clock.ts';
import { forEachInSteps } from '#actors/core/time-slicer.ts';
import type { TrustedClock } from '#actors/ports/actor.ts';
import { numberRanges } from '#protocol/agents/use-api.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { DAY_MS } from '#protocol/core/units.ts';
import type { Steps } from '#protocol/mesos/codec/incremental-writer.ts';
import { IndexSet } from '#protocol/tasks/arrays/index-ranges.ts';
import { isShareable } from '#protocol/tasks/dependency-weight.ts';
import { AUTOMATIC_KEY_PREFIX } from '#protocol/tasks/history-api.ts';
import {
  EVICTIONS_MAX,
  type NumberRanges,
  parseSubmission,
  type UseReport,
  uniteRanges,
} from '#protocol/tasks/in-use.ts';
import { normalizeDependencies } from '#protocol/tasks/task-request.ts';
import { treePaths } from '#protocol/znodes/paths.ts';
import { deriveTaskId, isUserKey } from '../model/identity.ts';
import type { DependencyList } from '../model/shared-dependencies.ts';
import { getSubmittedTask, type Task } from '../model/task.ts';
import type { TaskStore } from '../store/task-store.ts';

const REPORTED_RANGES_MAX = 2000;
const STORED_RANGES_MAX = 200;
const PERIODS_MAX = 32;
const RESOLVED_PER_TICK = 500;
/** An end time that is older than this at its arrival may stem from a clock that is behind. */
const LATE_END_MS = 60_000;
const EVICTED = 'evicted';
/** The tasks of one run of a job file, submitted or scheduled, share this part of their keys. */
const WORKFLOW_KEY = new RegExp(`^(${AUTOMATIC_KEY_PREFIX}[^/]+(?=/)|cron/.+/\\d{10,}/\\d+)`);

const storedUse = z.object({ numbers: numberRanges, usedAtMs: z.number().optional() });

type Period = Required<z.output<typeof storedUse>>;

/** Exists while one of its tasks is in the tree, because the next may not be submitted yet. */
interface Workflow {
  readonly name: string;
  /** Includes the tasks that are archived. */
  numbers: NumberRanges;
  readonly live: Set<Task>;
  storedTasks: number;
}

/** The numbers of the tasks in a list of dependencies, which are counted once for all its holders. */
interface ListUse {
  readonly list: DependencyList;
  readonly numbers: readonly number[];
  holders: number;
}

interface References {
  /** The request from which the others were derived. */
  readonly request: Task['request'];
  readonly own: readonly number[];
  readonly dependencies: ListUse;
}

export class UseTracker {
  /**
   * What a new leader could not derive from the tasks in the tree: the periods, the workflows of
   * which a part is archived, and the evictions.
   */
  readonly records = new RecordStore(treePaths.uses);
  private readonly taskStore: TaskStore;
  private readonly clock: TrustedClock;
  private readonly periodMs: number;
  /** What each live task refers to. */
  private readonly references = new Map<Task, References>();
  /** Only uses that have holders, and of which every task was found, so that they cannot change. */
  private readonly sharedUses = new Map<DependencyList, ListUse>();
  /** For each number, how many `own` and `ListUse.numbers` of `references` have it. */
  private readonly referenceCounts = new Map<number, number>();
  /** The keys of `referenceCounts`. */
  private readonly referenced = new IndexSet();
  /** Live tasks with a dependency in a part of the history that this leader lacks. */
  private readonly unresolved = new Set<Task>();
  private readonly workflows = new Map<string, Workflow>();
  private readonly workflowsByTask = new Map<Task, Workflow>();
  /** By the start of a period: the uses that have ended in it, and when the last one did. */
  private readonly periods = new Map<number, Period>();
  /** The uses that have ended in this turn. */
  private released: NumberRanges[number][] = [];
  private evicted = new Set<number>();
  /** The trusted clock's stamp at the last tick, which spares a reading for each task. */
  private tickAtMs: number;

  /** `keptMs` is the time for which a record stays complete after its last use. */
  constructor({ ports }: Pick<BundledDeps, 'ports'>, taskStore: TaskStore, keptMs: number) {
    this.taskStore = taskStore;
    this.clock = getTrustedClock(ports);
    this.tickAtMs = this.clock.stampMs();
    this.periodMs = Math.min(DAY_MS, Math.ceil(keptMs / 7) || 1);
  }

  recover(reader: TreeReader): void {
    this.records.recoverAll(reader, (name, stored) => {
      if (name === EVICTED) this.evicted = new Set(z.array(z.int()).parse(stored));
      else {
        const { numbers, usedAtMs } = storedUse.parse(stored);
        if (usedAtMs === undefined) this.getWorkflow(name).numbers = numbers;
        else this.periods.set(z.int().parse(Number(name)), { numbers, usedAtMs });
      }
    });
  }

  /** Call when all recovered tasks are in the store, before any of them changes. */
  *restore(tasks: readonly Task[]): Steps<void> {
    yield* forEachInSteps(tasks, (task) => this.track(task));
    for (const workflow of this.workflows.values()) this.dropIfArchived(workflow);
    this.taskStore.changeListeners.push((task) => this.onChanged(task));
    this.taskStore.removalListeners.push((task) => this.onRemoved(task));
  }

  tick(): void {
    this.tickAtMs = this.clock.stampMs();
    for (const task of [...this.unresolved.values().take(RESOLVED_PER_TICK)]) this.resolve(task);
  }

  /** Returns what live work refers to now. */
  listLive(): NumberRanges {
    const workflows = this.workflows.values().filter(({ live }) => live.size > 0);
    const ranges = [...this.referenced.ranges(), ...workflows.flatMap(({ numbers }) => numbers)];
    return uniteRanges(ranges, REPORTED_RANGES_MAX);
  }

  /** Returns what must stay, for someone who keeps things for `keptMs` after their last use. */
  report(keptMs: number, live = this.listLive()): UseReport {
    const nowMs = this.clock.nowMs();
    const recent = this.periods.values().filter(({ usedAtMs }) => usedAtMs >= nowMs - keptMs);
    const ranges = [...live, ...this.released, ...recent.flatMap(({ numbers }) => numbers)];
    const inUse = uniteRanges(ranges, REPORTED_RANGES_MAX);
    return { nowMs: this.unresolved.size > 0 ? 0 : nowMs, inUse };
  }

  /** Records that an agent has deleted the artifacts of these tasks for lack of space. */
  addEvicted(numbers: readonly number[]): void {
    if (numbers.length === 0) return;
    // An agent may evict thousands of unused ones, which must not displace one that is awaited.
    const all = [...this.evicted, ...numbers];
    all.sort((a, b) => +this.referenceCounts.has(a) - +this.referenceCounts.has(b));
    this.evicted = new Set(all.slice(-EVICTIONS_MAX));
    this.records.put(EVICTED, [...this.evicted]);
  }

  /**
   * Throws IDEMPOTENCY_CONFLICT if a live task depends on the archived task of an expired key. A new
   * task would get the same id, and the next leader would take it for that dependency.
   */
  requireUnusedKey(key: string | undefined, owner: string): void {
    if (!isUserKey(key) || this.referenceCounts.size === 0) return;
    const id = deriveTaskId(key!, owner);
    const earlier = this.taskStore.get(id) ? undefined : this.taskStore.find(id);
    if (earlier !== undefined && this.referenceCounts.has(earlier.order))
      throw new MesozooError(
        'IDEMPOTENCY_CONFLICT',
        `the idempotency key ${JSON.stringify(key)} belongs to task ${id}, on which a live task depends: wait for its end, or use another key`,
      );
  }

  hasLostArtifacts(task: Task): boolean {
    return listNumbers(task).some((number) => this.evicted.has(number));
  }

  /** Stores the uses that have ended in this turn. Call before taking the changes of `records`. */
  flush(): void {
    if (this.released.length === 0) return;
    const nowMs = this.clock.stampMs();
    this.extendPeriod(nowMs - (nowMs % this.periodMs), { numbers: this.released, usedAtMs: nowMs });
    this.released = [];
    if (this.periods.size > PERIODS_MAX) this.mergePeriods(nowMs);
  }

  private extendPeriod(startMs: number, added: Period): void {
    const { numbers = [], usedAtMs = 0 } = this.periods.get(startMs) ?? {};
    const period = {
      numbers: uniteRanges([...numbers, ...added.numbers], STORED_RANGES_MAX),
      usedAtMs: Math.max(usedAtMs, added.usedAtMs),
    };
    this.periods.set(startMs, period);
    this.records.put(String(startMs), period);
  }

  /**
   * An agent may keep its files for any time, so no use can be forgotten. We merge the neighbours
   * that are shortest for their age, which delays an expiry by a fraction of its retention time.
   */
  private mergePeriods(nowMs: number): void {
    const sorted = [...this.periods].sort(([a], [b]) => a - b);
    const costs = sorted
      .slice(1)
      .map(([, { usedAtMs }], at) => (usedAtMs - sorted[at]![0]) / Math.max(1, nowMs - usedAtMs));
    const at = costs.indexOf(Math.min(...costs));
    const [laterStartMs, later] = sorted[at + 1]!;
    this.extendPeriod(sorted[at]![0], later);
    this.periods.delete(laterStartMs);
    this.records.delete(String(laterStartMs));
  }

  private onChanged(task: Task): void {
    this.track(task);
    const { chart, order, endedAtMs, array, element } = task;
    // The age of a call counts from its archiving, and it has no artifacts.
    if (task.call !== undefined) return;
    // The task would expire early by its own end time, so its age counts from now.
    if (chart.isFinal && endedAtMs! < this.tickAtMs - LATE_END_MS)
      this.released.push([order, order]);
    // The task was requeued, and stores its artifacts again.
    if (!chart.isFinal && !array && !element && this.evicted.delete(order))
      this.records.put(EVICTED, [...this.evicted]);
  }

  private track(task: Task): void {
    const { chart, request, array, element, changed } = task;
    // An element's array stands for it, unless it was given dependencies of its own.
    if (element !== undefined && changed === undefined) return;
    const known = this.references.get(task);
    // A task that runs again keeps the output of its earlier attempts. A call has it in its record.
    const refers = array || request.dependsOn.length > 0 || (task.restarts && !task.call);
    if (chart.isFinal) this.release(task);
    else if (known ? known.request !== request : refers) this.resolve(task);
    const workflow = this.workflowsByTask.get(task) ?? this.joinWorkflow(task);
    if (!chart.isFinal) workflow?.live.add(task);
    else if (workflow?.live.delete(task) && workflow.live.size === 0) {
      const others = workflow.numbers.filter((range) => range.some((end) => end !== task.order));
      this.released.push(...others);
    }
  }

  private resolve(task: Task): void {
    const before = this.references.get(task);
    const { request } = task;
    this.unresolved.delete(task);
    const dependencies = this.sharedUses.get(request.dependsOn) ?? this.findDependencies(task);
    const own = listNumbers(task);
    this.references.set(task, { request, own, dependencies });
    this.count(own, 1);
    if (++dependencies.holders === 1) this.count(dependencies.numbers, 1);
    if (before !== undefined) this.uncount(before);
  }

  private findDependencies(task: Task): ListUse {
    const list = task.request.dependsOn;
    const found: Task[] = [];
    for (const { taskId } of normalizeDependencies(task.request))
      try {
        const dependency = this.taskStore.findStrictly(taskId);
        if (dependency !== undefined) found.push(dependency);
      } catch (error) {
        if (!(error instanceof MesozooError)) throw error;
        // Another master may have the dependency. Until we know its number, nothing expires.
        this.unresolved.add(task);
      }
    const use = { list, numbers: found.flatMap(listNumbers), holders: 0 };
    if (isShareable(list) && found.length === list.length) this.sharedUses.set(list, use);
    return use;
  }

  private release(task: Task): void {
    const references = this.references.get(task);
    if (references !== undefined) this.uncount(references);
    this.references.delete(task);
    this.unresolved.delete(task);
  }

  private uncount({ own, dependencies }: References): void {
    this.count(own, -1);
    if (--dependencies.holders > 0) return;
    this.count(dependencies.numbers, -1);
    if (this.sharedUses.get(dependencies.list) === dependencies)
      this.sharedUses.delete(dependencies.list);
  }

  private count(numbers: readonly number[], change: 1 | -1): void {
    for (const number of numbers) {
      const count = (this.referenceCounts.get(number) ?? 0) + change;
      this.referenceCounts.set(number, count);
      this.referenced.add(number);
      if (count > 0) continue;
      this.referenceCounts.delete(number);
      this.referenced.delete(number);
      this.released.push([number, number]);
    }
  }

  private joinWorkflow(task: Task): Workflow | undefined {
    const [key] = WORKFLOW_KEY.exec(task.request.idempotencyKey ?? '') ?? [];
    if (key === undefined) return undefined;
    const workflow = this.getWorkflow(deriveTaskId(key, task.owner));
    // A task with its own key in the job file shows only as a dependency of the others.
    const { own = [task.order], dependencies } = this.references.get(task) ?? {};
    const numbers = [...own, ...(dependencies?.numbers ?? [])];
    const added = numbers.map((number) => [number, number] as const);
    workflow.numbers = uniteRanges([...workflow.numbers, ...added], STORED_RANGES_MAX);
    workflow.storedTasks += 1;
    this.workflowsByTask.set(task, workflow);
    return workflow;
  }

  private getWorkflow(name: string): Workflow {
    if (!this.workflows.has(name))
      this.workflows.set(name, { name, numbers: [], live: new Set(), storedTasks: 0 });
    return this.workflows.get(name)!;
  }

  private onRemoved(task: Task): void {
    const workflow = this.workflowsByTask.get(task);
    if (workflow === undefined) return;
    this.workflowsByTask.delete(task);
    workflow.storedTasks -= 1;
    this.records.put(workflow.name, { numbers: workflow.numbers });
    this.dropIfArchived(workflow);
  }

  private dropIfArchived({ name, storedTasks }: Workflow): void {
    if (storedTasks > 0) return;
    this.workflows.delete(name);
    this.records.delete(name);
  }
}

/** The retry of an array stores its artifacts with those of the first run, under that number. */
function listNumbers(task: Task): number[] {
  const earlier = getSubmittedTask(task).array?.artifacts?.earlier;
  const first = earlier && parseSubmission(earlier.submission);
  return first === undefined ? [task.order] : [task.order, first.number];
}
