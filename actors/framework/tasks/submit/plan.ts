import type { AgentId } from '../../../../protocol/core/ids.ts';
import type { PlanReply } from '../../../../protocol/tasks/task-api.ts';
import type { Clock } from '../../../ports/actor.ts';
import type { Scheduler } from '../../sdk/scheduler.ts';
import { whenAndWhere } from '../lifecycle/translation.ts';
import type { Task } from '../model/task.ts';
import { checkDependencies, tellDependencies } from '../store/dependencies.ts';
import type { TaskBook } from '../store/task-store.ts';

export interface PlanDeps {
  readonly clock: Clock;
  readonly book: TaskBook;
  readonly scheduler: Scheduler;
}

/** Dry run: reports whether and where a request would run now. Throws NO_DEPENDENCY. */
export function planTask(
  { book, scheduler, clock }: PlanDeps,
  { request, owner }: Pick<Task, 'request' | 'owner'>,
  respond: (reply: PlanReply) => void,
  directoryAgents?: readonly AgentId[],
): void {
  checkDependencies(book, request);
  const { dependencies, open, whyNever } = tellDependencies(book, request);
  scheduler.explain({ request: whenAndWhere({ request, owner }, directoryAgents) }, (result) => {
    if (!result.ok) throw result.error;
    const { would_run_on: place, why = 'it would wait for its turn', ...rest } = result.reply;
    const blocked = { runsNow: false, waitingFor: 'dependencies', dependencies } as const;
    if (whyNever !== undefined)
      respond({
        ...blocked,
        why: `it would never run: ${whyNever}`,
      });
    else if (open > 0)
      respond({ ...blocked, why: `it would wait for ${open} of its dependencies; then ${why}` });
    else if ((request.beginAtMs ?? 0) > clock.wallMs())
      respond({
        runsNow: false,
        waitingFor: 'begin',
        why: `it would wait for its begin time; now ${why}`,
      });
    else if (request.held === true)
      respond({
        runsNow: false,
        waitingFor: 'release',
        why: `it would be held; once released, ${why}`,
      });
    else respond({ runsNow: place !== undefined, why, ...place, ...rest });
  });
}
