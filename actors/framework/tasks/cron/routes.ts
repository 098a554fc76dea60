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
import type { Asker } from '../../../shared/auth/asker.ts';
import type { Route } from '../../../shared/scheduler/bundled.ts';
import { checkSubmission } from '../api/rights.ts';
import type { Unpacked } from '../submit/brought.ts';
import { checkFound } from '../submit/folders.ts';
import { unpackWithSecrets } from '../submit/secrets.ts';
import { checkSize } from '../submit/size.ts';
import type { TasksFramework } from '../tasks-framework.ts';

export function routesOfSchedules(
  { schedules, folders, parts, book }: TasksFramework,
  subjects: Subjects,
): readonly Route[] {
  const route = <Name extends CronRequestName>(
    name: Name,
    handle: (
      request: z.output<(typeof cronRequests)[Name]>,
      respond: (value: CronReplies[Name]) => void,
      refuse: (error: MesozooError) => void,
      asker: Asker,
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
    route('add', (request, respond, refuse, asker) => {
      const wanted = { request: request.task, owner: asker.name };
      checkSubmission(parts, book, wanted);
      folders.whoHas(
        wanted,
        (folderAgents, ...search) => {
          checkFound(request.task.cwd, folderAgents, ...search);
          const add = (unpacked: Unpacked) => {
            checkSize({ ...wanted, ...unpacked, folderAgents });
            respond(schedules.add(request, { ...unpacked, folderAgents }, asker));
          };
          unpackWithSecrets(parts, wanted, add, refuse);
        },
        refuse,
      );
    }),
    route('get', ({ name }, respond, _, asker) => respond(schedules.get(name, asker))),
    route('list', ({ after = '', limit }, respond, _, asker) =>
      respond(schedules.list(after, limit, asker)),
    ),
    route('remove', ({ name }, respond, _, asker) => respond(schedules.remove(name, asker))),
    route('pause', ({ name }, respond, _, asker) =>
      respond(schedules.setPaused(name, true, asker)),
    ),
    route('resume', ({ name }, respond, _, asker) =>
      respond(schedules.setPaused(name, false, asker)),
    ),
  ];
}
