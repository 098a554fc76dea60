/** The handlers of the endpoints `mz.cron.*`. */
import type { EndpointHandlers, EndpointsIn } from '../../../shared/scheduler/handlers.ts';
import type { Unpacked } from '../model/submission.ts';
import { checkSubmission } from '../queries/authorization.ts';
import { checkFound } from '../submit/directories.ts';
import { unpackWithSecrets } from '../submit/secrets.ts';
import { checkSize } from '../submit/size.ts';
import type { TaskServices } from './services.ts';

export function createCronHandlers({
  schedules,
  directories,
  deps,
  book,
}: TaskServices): EndpointHandlers<EndpointsIn<'cron'>> {
  return {
    'cron.add': {
      handle: (request, { caller, respond, refuse }) => {
        const wanted = { request: request.task, owner: caller.name };
        checkSubmission(deps, book, wanted);
        directories.whoHas(
          wanted,
          (directoryAgents, ...search) => {
            checkFound(request.task.cwd, directoryAgents, ...search);
            const add = (unpacked: Unpacked) => {
              checkSize({ ...wanted, ...unpacked, directoryAgents });
              respond(schedules.add(request, { ...unpacked, directoryAgents }, caller));
            };
            unpackWithSecrets(deps, wanted, add, refuse);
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
