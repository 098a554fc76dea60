/** The endpoints `mz.cron.…`. */
import type { z } from 'zod';
import type { MesozooError } from '../../../../protocol/core/errors.ts';
import { limits } from '../../../../protocol/core/limits.ts';
import { descriptionOf, type Subjects } from '../../../../protocol/nats/subjects.ts';
import {
  type CronReplies,
  type CronRequestName,
  cronRequests,
} from '../../../../protocol/tasks/cron-api.ts';
import type { Caller } from '../../../shared/auth/caller.ts';
import type { Route } from '../../../shared/scheduler/bundled.ts';
import { checkSubmission } from '../api/rights.ts';
import type { Unpacked } from '../submit/brought.ts';
import { checkFound } from '../submit/directories.ts';
import { unpackWithSecrets } from '../submit/secrets.ts';
import { checkSize } from '../submit/size.ts';
import type { TasksFramework } from '../tasks-framework.ts';

export function routesOfSchedules(
  { schedules, directories, deps, book }: TasksFramework,
  subjects: Subjects,
): readonly Route[] {
  const route = <Name extends CronRequestName>(
    name: Name,
    handle: (
      request: z.output<(typeof cronRequests)[Name]>,
      respond: (value: CronReplies[Name]) => void,
      refuse: (error: MesozooError) => void,
      caller: Caller,
    ) => void,
  ): Route => ({
    service: 'mesozoo-cron',
    name,
    subject: subjects.cron(name),
    description: descriptionOf(`cron.${name}`),
    schema: cronRequests[name],
    bytesMax: limits.submissionBytes,
    handle: handle as Route['handle'],
  });
  return [
    route('add', (request, respond, refuse, caller) => {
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
    }),
    route('get', ({ name }, respond, _, caller) => respond(schedules.get(name, caller))),
    route('list', ({ after = '', limit }, respond, _, caller) =>
      respond(schedules.list(after, limit, caller)),
    ),
    route('remove', ({ name }, respond, _, caller) => respond(schedules.remove(name, caller))),
    route('pause', ({ name }, respond, _, caller) =>
      respond(schedules.setPaused(name, true, caller)),
    ),
    route('resume', ({ name }, respond, _, caller) =>
      respond(schedules.setPaused(name, false, caller)),
    ),
  ];
}
