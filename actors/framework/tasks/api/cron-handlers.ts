/** The handlers of the endpoints `mz.cron.*`. */
import type { EndpointHandlers, EndpointsIn } from '../../../shared/scheduler/handlers.ts';
import type { SealedRequest } from '../model/submission.ts';
import { authorizeSubmission } from '../queries/authorization.ts';
import { requireDirectoryFound } from '../submit/directories.ts';
import { sealRequest } from '../submit/secrets.ts';
import { validateSize } from '../submit/size.ts';
import type { TaskServices } from './services.ts';

export function createCronHandlers({
  schedules,
  directories,
  deps,
  taskStore,
}: TaskServices): EndpointHandlers<EndpointsIn<'cron'>> {
  return {
    'cron.add': {
      handle: (request, { caller, respond, refuse }) => {
        const submission = { request: request.task, owner: caller.name };
        authorizeSubmission(deps, taskStore, submission);
        directories.findAgents(
          submission,
          (directoryAgents, ...search) => {
            requireDirectoryFound(request.task.cwd, directoryAgents, ...search);
            const add = (sealed: SealedRequest) => {
              validateSize({ ...submission, ...sealed, directoryAgents });
              respond(schedules.add(request, { ...sealed, directoryAgents }, caller));
            };
            sealRequest(deps, submission, add, refuse);
          },
          refuse,
        );
      },
    },
    'cron.get': ({ name }, caller) => schedules.get(name, caller),
    'cron.list': ({ after = '', limit }, caller) => schedules.list(after, limit, caller),
    'cron.remove': ({ name }, caller) => schedules.remove(name, caller),
    'cron.pause': ({ name }, caller) => schedules.setPaused(name, true, caller),
    'cron.resume': ({ name }, caller) => schedules.setPaused(name, false, caller),
  };
}
