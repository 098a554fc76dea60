/** The commands that run with a service's settings: `beforeDeploy`, and the schedules of an application. */

import { z } from 'zod';
import { limits } from '../../core/limits.ts';
import { resourceRequest } from '../../resources/resources.ts';
import { functionName } from '../../tasks/calls/function-declaration.ts';
import { timingFields } from '../../tasks/cron-api.ts';
import { submitRequest } from '../../tasks/task-request.ts';
import { serviceName } from './names.ts';

export const commandResources = z
  .strictObject({
    cpus: resourceRequest.shape.cpus.unwrap(),
    mem: resourceRequest.shape.mem.unwrap(),
  })
  .partial()
  .optional()
  .describe('Default: those of an instance');

export function hasOneCommand({ command, argv }: { command?: unknown; argv?: unknown }): boolean {
  return (command === undefined) !== (argv === undefined);
}

const { schedule: cron, ...timing } = timingFields;

export const serviceSchedule = z
  .strictObject({
    cron,
    service: serviceName.describe(
      'One of `services`. The command runs with the settings of its last good version',
    ),
    command: submitRequest.shape.command,
    argv: submitRequest.shape.argv,
    function: functionName.optional().describe("Calls this function of the service's workers"),
    input: submitRequest.shape.input,
    timeoutSeconds: submitRequest.shape.timeoutSeconds,
    resources: commandResources,
    ...timing,
  })
  .refine(
    (one) => [one.command, one.argv, one.function].filter((run) => run !== undefined).length === 1,
    'give one of command, argv and function',
  )
  .refine(
    (one) => (one.function === undefined ? one.input : one.resources) === undefined,
    'input goes with function, and resources with a command',
  );
export type ServiceSchedule = z.output<typeof serviceSchedule>;

export const serviceSchedules = z
  .record(submitRequest.shape.name, serviceSchedule, {
    error: (issue) =>
      issue.code === 'invalid_key' ? issue.issues[0]!.message : 'expected a map of schedules',
  })
  .refine(
    (all) => Object.keys(all).length <= limits.schedulesPerFile,
    `expected at most ${limits.schedulesPerFile} schedules`,
  );
export type ServiceSchedules = z.output<typeof serviceSchedules>;
export type ServiceSchedulesInput = z.input<typeof serviceSchedules>;

/** Yields the schedules whose service is not among `services`. Paths are relative to the map. */
export function* findUnknownServices(
  schedules: ServiceSchedulesInput,
  services: readonly string[],
) {
  for (const [name, { service }] of Object.entries(schedules))
    if (!services.includes(service))
      yield {
        path: [name, 'service'],
        message: `${service} is not among the services: use ${services.join(', ')}`,
      };
}
