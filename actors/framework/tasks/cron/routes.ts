/** The endpoints `mz.cron.…`. */
import type { z } from 'zod';
import {
  type CronReplies,
  type CronRequestName,
  cronRequests,
} from '../../../../protocol/cron-api.ts';
import type { MesozooError } from '../../../../protocol/errors.ts';
import { limits } from '../../../../protocol/limits.ts';
import { descriptionOf, type Subjects } from '../../../../protocol/subjects.ts';
import type { Asker } from '../../../asker.ts';
import type { Route } from '../../../bundled.ts';
import type { Unpacked } from '../brought.ts';
import { checkFound } from '../folders.ts';
import { checkSubmission } from '../rights.ts';
import { unpackWithSecrets } from '../secrets.ts';
import { checkSize } from '../size.ts';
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
