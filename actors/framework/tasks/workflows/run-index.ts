/** The runs that have not ended, by workflow: for lists, problems, and the check of a deployment. */

import { parseQualifiedName } from '#protocol/auth/owned-names.ts';
import type { Problem } from '#protocol/cluster/problems.ts';
import { formatList, pluralize } from '#protocol/core/format.ts';
import type { FunctionDeclaration } from '#protocol/tasks/calls/function-declaration.ts';
import { migratePoint } from '#protocol/workflows/migration.ts';
import { getFunctionKey, type RunTask } from '../model/calls.ts';
import type { LiveTaskLimit } from '../store/live-task-limit.ts';

const RUNS_NAMED_MAX = 20;
const POINTS_NAMED_MAX = 5;

export class RunIndex {
  private readonly liveLimit: LiveTaskLimit;
  /** By qualified name. No map is empty. A value is the snapshot that has been counted, and its size. */
  private readonly byWorkflow = new Map<
    string,
    Map<RunTask, { snapshot: unknown; bytes: number }>
  >();
  private readonly stopped = new Set<RunTask>();

  constructor(liveLimit: LiveTaskLimit) {
    this.liveLimit = liveLimit;
  }

  update(task: RunTask): void {
    const key = getFunctionKey(task);
    const { snapshot, error, ending } = task.run;
    const { isFinal } = task.chart;
    if (error !== undefined && ending === undefined && !isFinal) this.stopped.add(task);
    else this.stopped.delete(task);
    const runs = this.byWorkflow.getOrInsertComputed(key, () => new Map());
    const counted = runs.get(task);
    if (!isFinal && counted !== undefined && counted.snapshot === snapshot) return;
    const bytes = isFinal ? 0 : (JSON.stringify(snapshot)?.length ?? 0);
    this.liveLimit.countContext(task.owner, bytes - (counted?.bytes ?? 0));
    if (isFinal) runs.delete(task);
    else runs.set(task, { snapshot, bytes });
    if (runs.size === 0) this.byWorkflow.delete(key);
  }

  /** Oldest first. */
  list(functionKey: string): RunTask[] {
    return [...(this.byWorkflow.get(functionKey)?.keys() ?? [])];
  }

  /** Returns why a function must not get this definition. Undefined stands for its removal. */
  findStranded(functionKey: string, declared: FunctionDeclaration | undefined): string | undefined {
    const runs = this.list(functionKey).filter(({ run }) => run.ending === undefined);
    if (runs.length === 0) return undefined;
    const { name } = parseQualifiedName(functionKey);
    if (declared?.workflow === undefined)
      return `the workflow "${name}" has ${pluralize(runs.length, 'unfinished run')}, and this version lacks it: keep it until they have ended, or cancel them`;
    const { points, migrate = {} } = declared.workflow;
    const known = new Set(points);
    const isKnown = (point: string) => known.has(point);
    const counts = new Map<string, number>();
    for (const { run } of runs)
      for (const point of run.points) counts.set(point, (counts.get(point) ?? 0) + 1);
    const missing = [...counts]
      .filter(([point]) => !isKnown(migratePoint(point, migrate, isKnown)))
      .map(([point, count]) => `"${point}" (${pluralize(count, 'run')})`);
    if (missing.length === 0) return undefined;
    return `runs of the workflow "${name}" wait in ${formatList(missing, POINTS_NAMED_MAX)}, which this version lacks: keep them, map each with defineWorkflow(machine, { migrate: { OLD: NEW } }), or cancel those runs`;
  }

  /** Everybody sees a problem, so it has neither an id nor the error. */
  *listProblems(): Generator<Problem> {
    const groups = Map.groupBy(this.stopped, (task) => `${task.owner}/${task.request.function}`);
    for (const [name, runs] of groups) {
      const { owner, request } = runs[0]!;
      const numbers = runs.map(({ order }) => String(order));
      yield {
        code: 'RUN_STOPPED',
        severity: 'degraded',
        object: `workflow/${name}`,
        owner,
        tasks: numbers.slice(0, RUNS_NAMED_MAX),
        message: `an error has stopped ${pluralize(runs.length, 'run')} of the workflow ${request.function} (task ${formatList(numbers, RUNS_NAMED_MAX)})`,
        remedy: `see "mesozoo explain ${numbers[0]}", repair the cause, and run "mesozoo workflow retry ${request.function} --all"`,
      };
    }
  }
}
