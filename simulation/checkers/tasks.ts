/**
 * Compares each acknowledged task with the processes that really ran: it has exactly one final
 * state, that state is true and was reported correctly, and none of its processes is still running.
 */
import { normalizeDependencies } from '#protocol/tasks/task-request.ts';
import { isFinal } from '#protocol/tasks/task-states.ts';
import type { Violations } from '../core/violations.ts';
import type { ProcessOracle } from '../oracles/process-oracle.ts';
import type { TaskOracle } from '../oracles/task-oracle.ts';
import type { VirtualProcess } from '../processes/processes.ts';
import type { TaskRecord, TaskRecords } from '../records/task-records.ts';
import { validateTerminalState } from './terminal-state.ts';

export function checkTasks(
  records: TaskRecords,
  oracle: TaskOracle,
  processes: ProcessOracle,
  violations: Violations,
): void {
  for (const text of records.contradictions) violations.report('one-final-state', text);
  const byId = new Map<string, TaskRecord>();
  for (const record of records.acknowledged) {
    byId.set(record.taskId!, record);
    checkTask(record, oracle, processes.byKey.get(record.key) ?? [], violations);
  }
  checkDependencies(records, byId, processes, violations);
  for (const { taskId, state } of records.finalEvents) {
    const actual = oracle.getState(taskId);
    if (actual !== state)
      violations.report(
        'one-final-state',
        `task ${taskId} was reported as ${state} but is ${actual}`,
      );
  }
}

function checkTask(
  record: TaskRecord,
  oracle: TaskOracle,
  runs: readonly VirtualProcess[],
  violations: Violations,
): void {
  const label = `task ${record.taskId} (${record.key})`;
  const state = oracle.getState(record.taskId!);
  const final = (text: string) => violations.report('one-final-state', `${label} ${text}`);
  if (state === undefined) final('was acknowledged but has no znode');
  else if (!isFinal(state)) final(`was acknowledged but has not ended: ${state}`);
  else if (record.state !== state) final(`is ${state}, but get returned ${record.state}`);
  const attempts =
    (record.request.retry?.attempts ?? 1) +
    oracle.countRequeues(record.taskId!, record.request.requeue !== false);
  if (runs.length > attempts)
    violations.report(
      'no-second-live-attempt',
      `${label} was started ${runs.length} times, but is allowed ${attempts} attempts`,
    );
  const live = runs.filter((run) => run.end === undefined);
  if (state !== undefined && isFinal(state) && live.length > 0)
    violations.report(
      'no-second-live-attempt',
      `${label} is ${state}, but ${live.map((run) => `${run.sandbox} on ${run.hostname}`).join(', ')} still runs`,
    );
  const contradiction = validateTerminalState(
    {
      state,
      reason: record.reason,
      exitCode: record.taskExitCode,
      mayBeKilled:
        record.isKillRequested ||
        record.request.timeoutSeconds !== undefined ||
        (record.request.requeue === false && /DRAINING|PREEMPTED/.test(record.reason ?? '')),
    },
    runs,
  );
  if (contradiction !== undefined) final(contradiction);
  if (state === 'TASK_ERROR' && (record.request.dependsOn ?? []).length === 0)
    final('ended in TASK_ERROR but has no dependencies');
}

/** A task must start only after all its dependencies have finished. */
function checkDependencies(
  records: TaskRecords,
  byId: ReadonlyMap<string, TaskRecord>,
  processes: ProcessOracle,
  violations: Violations,
): void {
  for (const record of records.acknowledged)
    for (const { taskId: dependency, when } of normalizeDependencies(record.request)) {
      if (when !== 'finished') continue;
      const first = processes.byKey.get(record.key)?.[0];
      const key = byId.get(dependency)?.key;
      if (first === undefined || key === undefined) continue;
      const finished = (processes.byKey.get(key) ?? []).some(
        (run) =>
          run.end?.kind === 'exited' && run.end.exitCode === 0 && run.endedMs! <= first.startedMs,
      );
      if (!finished)
        violations.report(
          'one-final-state',
          `task ${record.taskId} was started at ${first.startedMs} ms, before its dependency ${dependency} had finished`,
        );
    }
}
