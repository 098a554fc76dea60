/** Says in a few words why the tasks of a listing wait. `mesozoo explain` has the whole reason. */
import { isFinal, taskStates } from '#protocol/tasks/task-states.ts';
import type { TaskWith, WaitView } from '#protocol/tasks/task-views.ts';
import type { Connection } from '#runtime/nats/client-connection.ts';
import { listProjectedPages } from './lookup.ts';

/** Each explanation may make the master scan all agents. */
export const EXPLAINED_MAX = 100;

type Row = TaskWith<'number' | 'state' | 'held' | 'expectedStartMs' | 'array' | 'attempt'>;

const awaited: Readonly<Partial<Record<NonNullable<WaitView['waitingFor']>, string>>> = {
  resources: 'resources',
  constraints: 'a matching agent',
  quota: 'its quota',
  agents: 'an available agent',
  queue: 'its turn',
  throttle: 'its throttle',
  worker: 'a worker',
  dependencies: 'dependencies',
  event: 'a step, a timer or an event',
  end: 'its steps to end',
};

/**
 * A run of a workflow is blocked between its transitions. It is told by its attempt, because a
 * master of release 1.5 refuses a listing with the field `request.function`.
 */
const needsMaster = ({ state, attempt, array, expectedStartMs }: Row) =>
  state === 'TASK_QUEUED' ||
  (state === 'TASK_BLOCKED' && attempt !== undefined && !array && !expectedStartMs);

export class WaitReasons {
  /** By task number, which the elements of an array share with it. */
  private readonly waits = new Map<number, WaitView | undefined>();

  /** Asks the master about the first waiting tasks of the listing. Call it for each batch. */
  async read(connection: Connection, tasks: readonly Row[]): Promise<void> {
    const numbers: number[] = [];
    for (const { number } of tasks.filter(needsMaster)) {
      if (this.waits.has(number)) continue;
      if (this.waits.size === EXPLAINED_MAX) break;
      this.waits.set(number, undefined);
      numbers.push(number);
    }
    if (numbers.length === 0) return;
    const filter = { numbers, states: taskStates.filter((state) => !isFinal(state)) };
    for await (const page of listProjectedPages(connection, filter, ['number', 'wait']))
      for (const { number, wait } of page.tasks) this.waits.set(number, wait);
  }

  describe(task: Row): string | undefined {
    const { number, state, held, expectedStartMs, array } = task;
    if (held) return 'held';
    // A begin time or a retry's delay shows as the expected start.
    if (state === 'TASK_BLOCKED' && !needsMaster(task))
      return expectedStartMs || array?.held ? undefined : 'waits for dependencies';
    const wait = needsMaster(task) ? this.waits.get(number) : undefined;
    // Only a run waits for a release without being held.
    if (state === 'TASK_BLOCKED' && wait?.waitingFor === 'release') return 'stopped by an error';
    if (wait?.tooLarge) return 'too large to start';
    const object = wait?.waitingFor && awaited[wait.hasOthersAhead ? 'queue' : wait.waitingFor];
    return object && `waits for ${object}`;
  }
}
