/** Finds the workers among the tasks, and accepts or refuses the functions that they declare. */

import type { Holder } from '#actors/shared/auth/shared-limit.ts';
import { qualifyName } from '#protocol/auth/owned-names.ts';
import { tryParseJson } from '#protocol/core/codec.ts';
import { type AttemptId, getTaskId } from '#protocol/core/ids.ts';
import { toValidationError } from '#protocol/core/validation.ts';
import {
  type FunctionDeclaration,
  type WorkerDeclaration,
  workerDeclaration,
} from '#protocol/tasks/calls/function-declaration.ts';
import { WORKER_LABEL } from '#protocol/tasks/calls/worker-messages.ts';
import { findServiceName } from '#protocol/tasks/service-tasks.ts';
import type { Attempt, Task } from '../model/task.ts';
import type { FunctionStore } from '../store/function-store.ts';
import type { TaskStore } from '../store/task-store.ts';
import { Worker } from './worker.ts';

export interface WorkerRegistryDeps {
  readonly taskStore: TaskStore;
  readonly functions: FunctionStore;
  readonly getHolder: (owner: string) => Holder;
  readonly hasQueuedCalls: (functionKey: string) => boolean;
  /** Returns why a workflow must not get this definition, or be removed, while it has runs. */
  readonly findStranded: (key: string, next: FunctionDeclaration | undefined) => string | undefined;
}

const NO_WORKERS: ReadonlySet<Worker> = new Set();

export class WorkerRegistry {
  /** By attempt. A worker stays after its end, until its calls are decided. */
  readonly all = new Map<string, Worker>();
  private readonly deps: WorkerRegistryDeps;
  /** The accepted workers, by qualified name of a function. No set is empty. */
  private readonly byFunction = new Map<string, Set<Worker>>();
  /** Like `byFunction`, without the workers that have an earlier machine of a workflow. */
  private readonly serving = new Map<string, ReadonlySet<Worker>>();
  /** The live tasks of workers that have not declared anything to this leader yet. */
  private readonly undeclared = new Set<Task>();

  constructor(deps: WorkerRegistryDeps) {
    this.deps = deps;
  }

  /** Returns the worker of the task's latest attempt, if it is one. */
  onTaskChanged(task: Task): Worker | undefined {
    const { request, attempt, chart } = task;
    if (request.labels?.[WORKER_LABEL] === undefined || task.call !== undefined) return undefined;
    let worker = attempt && this.all.get(attempt.attemptId);
    if (worker === undefined && chart.value === 'running') worker = this.add(attempt!, task);
    if (chart.isFinal || (worker?.declaration ?? worker?.refusal)) this.undeclared.delete(task);
    else this.undeclared.add(task);
    return worker;
  }

  /** Returns the worker in which a recovered call runs. */
  findForCall({ worker, agentId, hostname }: Attempt): Worker {
    const attemptId = worker as AttemptId;
    const task = this.deps.taskStore.get(getTaskId(attemptId));
    return this.all.get(attemptId) ?? this.add({ attemptId, agentId, hostname }, task);
  }

  listServing(functionKey: string): ReadonlySet<Worker> {
    return this.serving.get(functionKey) ?? NO_WORKERS;
  }

  findStartingService(owner: string): string | undefined {
    const task = this.undeclared.values().find((one) => one.owner === owner);
    return task && getServiceName(task);
  }

  /** Sets either the worker's `declaration` or its `refusal`. Its task must be active. */
  declare(worker: Worker, json: string): void {
    const task = worker.task!;
    const written = tryParseJson(json);
    const { data: declaration, error } = workerDeclaration.safeParse(written);
    this.undeclared.delete(task);
    if (declaration === undefined) {
      worker.refusal = toValidationError(error, written).message;
      return;
    }
    const keys = declaration.functions.map(({ name }) => qualifyName(name, task.owner));
    worker.refusal = this.findStranded(task, keys, declaration) ?? this.findRefusal(task, keys);
    if (worker.refusal !== undefined) return;
    worker.declaration = declaration;
    worker.functionKeys = keys;
    for (const key of keys) this.byFunction.getOrInsertComputed(key, () => new Set()).add(worker);
    this.storeFunctions(keys);
  }

  /** Call when the worker's task has ended. */
  withdraw(worker: Worker): void {
    const keys = worker.functionKeys;
    worker.functionKeys = [];
    for (const key of keys) {
      const workers = this.byFunction.get(key)!;
      workers.delete(worker);
      if (workers.size === 0) this.byFunction.delete(key);
    }
    this.storeFunctions(keys);
  }

  private add(place: ConstructorParameters<typeof Worker>[0], task: Task | undefined): Worker {
    const worker = new Worker(place, task);
    this.all.set(worker.attemptId, worker);
    return worker;
  }

  /** Two services of one user, such as staging and production, must not share a function's calls. */
  private findRefusal(task: Task, keys: readonly string[]): string | undefined {
    const { functions, getHolder, hasQueuedCalls } = this.deps;
    const service = getServiceName(task);
    const starting = this.undeclared.values().filter(({ owner }) => owner === task.owner);
    const mayDeclare = new Set(starting.map(getServiceName));
    for (const key of keys) {
      const other = functions.all.get(key);
      if (other === undefined || other.service === service) continue;
      if (this.byFunction.has(key) || mayDeclare.has(other.service))
        return `the function "${other.declaration.name}" belongs to the service ${other.service}: rename it, or remove it from that service first`;
    }
    const added = keys.filter((key) => !functions.all.has(key)).length;
    const isUsed = (key: string) =>
      this.byFunction.has(key) || hasQueuedCalls(key) || keys.includes(key);
    return functions.makeRoom(getHolder(task.owner), added, isUsed);
  }

  /** Only a change is checked: a worker that restarts must come back, whatever its runs wait in. */
  private findStranded(task: Task, keys: readonly string[], { functions }: WorkerDeclaration) {
    const service = getServiceName(task);
    for (const [key, { owner, service: declaredBy, declaration }] of this.deps.functions.all) {
      if (declaration.workflow === undefined || owner !== task.owner) continue;
      const next = functions[keys.indexOf(key)];
      if (next === undefined ? declaredBy !== service : hasSameMachine(next, declaration)) continue;
      const refusal = this.deps.findStranded(key, next);
      if (refusal !== undefined) return refusal;
    }
    return undefined;
  }

  /** The newest worker's definition holds, so a version that is rolled back takes its own along. */
  private storeFunctions(keys: readonly string[]): void {
    for (const key of keys) {
      const workers = [...(this.byFunction.get(key) ?? [])];
      this.serving.delete(key);
      if (workers.length === 0) continue;
      const getOwn = ({ declaration, functionKeys }: Worker) =>
        declaration!.functions[functionKeys.indexOf(key)]!;
      const newest = workers.reduce((a, b) => (a.task!.order > b.task!.order ? a : b));
      const task = newest.task!;
      const declaration = getOwn(newest);
      // An earlier machine could lead a run into a state that the new one lacks.
      const current = workers.filter((one) => hasSameMachine(getOwn(one), declaration));
      this.serving.set(key, new Set(current));
      this.deps.functions.put({
        owner: task.owner,
        service: getServiceName(task),
        queue: task.request.queue,
        declaration,
      });
    }
  }
}

function getServiceName({ request }: Task): string {
  return findServiceName(request) ?? request.name;
}

/** True for two functions that are no workflows. */
function hasSameMachine(a: FunctionDeclaration, b: FunctionDeclaration): boolean {
  return JSON.stringify(a.workflow) === JSON.stringify(b.workflow);
}
