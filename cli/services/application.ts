/** The commands that act on all services of a file. */

import { MesozooError } from '#protocol/core/errors.ts';
import type { ServiceInput } from '#protocol/services/service-spec.ts';
import type { Context, Interrupt } from '../core/context.ts';
import { exitCodes } from '../core/exit-codes.ts';
import { printResult } from '../core/print-result.ts';
import { printFiles, sendSources } from '../sources/send.ts';
import { NoteSummary } from './file/notes.ts';
import type { ServiceFile } from './file/service-file.ts';
import { type FollowOptions, followChange, followShutdown } from './follow.ts';
import { formatMessage, formatPlan, formatScheduleChange } from './format.ts';
import { checkLeftovers } from './leftovers.ts';
import { type OwnerOptions, requireApplicationOwner } from './owner.ts';
import { send } from './requests.ts';
import type { EmptyVolumesOptions } from './volumes.ts';

/** Like the other functions here, returns the exit code. */
export async function applyFile(
  context: Context,
  file: ServiceFile,
  local: ServiceInput[],
  options: FollowOptions & OwnerOptions & EmptyVolumesOptions,
): Promise<number> {
  await requireApplicationOwner(context, file.application, options);
  if (file.isApplication) await checkLeftovers(context, local, options);
  const { requests: services } = await sendSources(context, local);
  if (!file.isApplication) {
    const reply = await locateError(file, send(context, 'service.apply', services[0]!));
    return followChange(context, reply, options);
  }
  const { schedules } = file;
  const reply = await locateError(file, send(context, 'service.applyAll', { services, schedules }));
  for (const change of reply.schedules ?? [])
    if (change.action !== 'none') context.report(formatScheduleChange(change, 'is'));
  const repeatedNotes = new NoteSummary();
  const code = await followAll(context, reply.services, (own, change) =>
    followChange(own, change, options, repeatedNotes),
  );
  for (const { names, note } of repeatedNotes.list())
    context.report(`${names}: note: ${formatMessage(note)}`);
  return code;
}

export async function planFile(
  context: Context,
  file: ServiceFile,
  local: ServiceInput[],
  options: OwnerOptions & EmptyVolumesOptions & { readonly dryRun?: boolean },
): Promise<number> {
  await requireApplicationOwner(context, file.application, options);
  await checkLeftovers(context, local, options);
  const { requests: services, snapshots } = await sendSources(context, local, { dryRun: true });
  if (options.dryRun) printFiles(context, snapshots);
  const reply = file.isApplication
    ? await locateError(
        file,
        send(context, 'service.planAll', { services, schedules: file.schedules }),
      )
    : await locateError(file, send(context, 'service.plan', services[0]!));
  const plans = 'services' in reply ? reply.services : [reply];
  const changes = ('services' in reply && reply.schedules) || [];
  const lines = changes.map((change) => `${formatScheduleChange(change, 'would be')}\n`).join('');
  printResult(context, reply, [...plans.map(formatPlan), lines].filter(Boolean).join('\n'));
  for (const { name, errors, fits } of plans) {
    for (const error of errors)
      context.report(`mesozoo: apply would be refused: ${formatMessage(file.locate(error, name))}`);
    if (!fits) context.report(`mesozoo: ${name} does not fit into the free resources`);
  }
  const isDeployable = plans.every(({ fits, errors }) => fits && errors.length === 0);
  return isDeployable ? exitCodes.ok : exitCodes.failed;
}

export async function rollBackApplication(
  context: Context,
  application: string,
  options: FollowOptions,
): Promise<number> {
  const { services, stopped, schedules } = await send(context, 'service.rollbackAll', {
    application,
  });
  for (const change of schedules) context.report(formatScheduleChange(change, 'is'));
  if (services.length + stopped.length + schedules.length === 0)
    context.report(`${application} is already as it was before its last apply`);
  return followAll(context, [...services, ...stopped], (own, item) =>
    typeof item === 'string'
      ? followShutdown(own, item, 'stopping', options)
      : followChange(own, item, options),
  );
}

/** Follows all items at once. With `--json`, prints their results as `{services: […]}`. */
export async function followAll<Item>(
  context: Context,
  items: readonly Item[],
  follow: (context: Context, item: Item) => Promise<number>,
): Promise<number> {
  const results: unknown[] = [];
  // All items share one handler, because Node warns of more than ten for a signal.
  const handlers = new Set<(signal: Interrupt) => void>();
  const interrupts = context.onInterrupt((signal) => {
    for (const handler of [...handlers]) handler(signal);
  });
  const onInterrupt: Context['onInterrupt'] = (handler) => {
    handlers.add(handler);
    return { stop: () => handlers.delete(handler) };
  };
  const outcomes = await Promise.allSettled(
    items.map((item, at) =>
      follow({ ...context, onInterrupt, printJson: (value) => (results[at] = value) }, item),
    ),
  );
  interrupts.stop();
  const codes = outcomes.map((outcome) => {
    if (outcome.status === 'rejected') throw outcome.reason;
    return outcome.value;
  });
  if (context.json) context.printJson({ services: results.filter(Boolean) });
  return Math.max(exitCodes.ok, ...codes);
}

async function locateError<Reply>(file: ServiceFile, request: Promise<Reply>): Promise<Reply> {
  try {
    return await request;
  } catch (cause) {
    if (!(cause instanceof MesozooError) || !cause.definite) throw cause;
    const message = file.locate(formatMessage(cause.message));
    throw message === cause.message ? cause : new MesozooError(cause.code, message, { cause });
  }
}
