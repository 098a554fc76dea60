/** The handlers of the endpoints `mz.cron.*`. */

import type { EndpointHandlers, EndpointsIn } from '#actors/shared/scheduler/handlers.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { listJobTasks } from '#protocol/tasks/cron-api.ts';
import type { ScheduledTask } from '../cron/store.ts';
import type { SealedRequest } from '../model/submission.ts';
import { checkUnreplacedBraces } from '../submit/braces.ts';
import { requireDirectoryFound } from '../submit/directories.ts';
import { quotePlaceholders } from '../submit/placeholders.ts';
import { sealRequest } from '../submit/secrets.ts';
import { validateJobSize, validateSize } from '../submit/size.ts';
import { resolveSourceOf } from '../submit/sources.ts';
import type { TaskComponents } from './components.ts';

export function createCronHandlers({
  schedules,
  directories,
  deps,
  admission,
  lookUpSource,
}: TaskComponents): EndpointHandlers<EndpointsIn<'cron'>> {
  return {
    'cron.add': {
      handle: (request, { caller, respond, refuse }) => {
        const owner = caller.name;
        const job = listJobTasks(request).map((one) => ({
          ...one,
          // A schedule keeps the source of this moment, so another one is another schedule.
          task: {
            ...resolveSourceOf({ request: quotePlaceholders(one.task), owner }, lookUpSource),
            sourceOf: undefined,
          },
        }));
        for (const { task } of job) {
          checkUnreplacedBraces(task);
          admission.admit('schedule', { request: task, owner }, caller);
        }
        const prepared: ScheduledTask[] = [];
        // Finding a task's directory and storing its secrets may each complete later.
        const prepareNext = () => {
          const next = job[prepared.length];
          if (next === undefined) {
            validateJobSize(prepared, deps.getRecordBytesMax());
            respond(schedules.add(request, prepared, caller));
            return;
          }
          const submission = { request: next.task, owner };
          directories.findAgents(
            submission,
            (found) => {
              requireDirectoryFound(deps.launches, submission, found);
              const directoryAgents = found?.agents;
              // A marker file would not last for all runs of a schedule.
              if (directoryAgents?.length === 0)
                throw new MesozooError(
                  'UNAVAILABLE',
                  `no agent responds yet that could have the directory ${next.task.cwd}`,
                );
              const onSealed = (sealed: SealedRequest) => {
                validateSize(
                  { ...submission, ...sealed, directoryAgents },
                  deps.getRecordBytesMax(),
                );
                prepared.push({ ...sealed, directoryAgents, dependsOn: next.dependsOn });
                prepareNext();
              };
              sealRequest(deps, submission, onSealed, refuse);
            },
            refuse,
            next.dependsOn.length > 0,
          );
        };
        prepareNext();
      },
    },
    'cron.get': ({ name }, caller) => schedules.get(name, caller),
    'cron.list': ({ after = '', limit }, caller) => schedules.list(after, limit, caller),
    'cron.run': ({ name }, caller) => schedules.runNow(name, caller),
    'cron.remove': ({ name }, caller) => schedules.remove(name, caller),
    'cron.pause': ({ name }, caller) => schedules.setPaused(name, true, caller),
    'cron.resume': ({ name }, caller) => schedules.setPaused(name, false, caller),
  };
}
