/** Stops, restarts and removes services by name, by file or by application. Each returns the exit code. */
import { randomUUID } from 'node:crypto';
import { ignoreCodes, MesozooError } from '#protocol/core/errors.ts';
import { sortByDependencies } from '#protocol/services/dependency-order.ts';
import type { ServiceChangeReply, ServiceSummary } from '#protocol/services/service-views.ts';
import type { Context } from '../core/context.ts';
import { exitCodes } from '../core/exit-codes.ts';
import { followAll } from './application.ts';
import { type FollowOptions, followChange, followShutdown } from './follow.ts';
import { send } from './requests.ts';
import { deleteVolumes, listVolumes } from './volumes.ts';

export interface Selection {
  /** Empty with `application`. */
  readonly names: readonly string[];
  /** Selects all its services, also those that are no longer in its file. */
  readonly application?: string | undefined;
  /** A file may name what has not been applied. */
  readonly isFromFile: boolean;
}

type ShutdownState = 'stopping' | 'removing';

export async function restartServices(
  context: Context,
  selection: Selection,
  options: FollowOptions,
): Promise<number> {
  const restart = (name: string) =>
    send(context, 'service.restart', { name, idempotencyKey: randomUUID() });
  const single = getSingleName(selection);
  if (single !== undefined) return followChange(context, await restart(single), options);
  const { services, absences } = await select(context, selection);
  if (absences.length > 0) throw new MesozooError('NO_SERVICE', absences[0]!);
  const replies: ServiceChangeReply[] = [];
  for (const { name } of services) replies.push(await restart(name));
  return followAll(context, replies, (own, reply) => followChange(own, reply, options));
}

export async function stopServices(
  context: Context,
  selection: Selection,
  state: ShutdownState,
  options: FollowOptions,
): Promise<number> {
  const single = getSingleName(selection);
  if (single !== undefined) {
    // This throws NO_SERVICE for a mistyped name, which `requestStop` would take for a success.
    if (state === 'removing') await send(context, 'service.status', { name: single });
    await requestStop(context, single, state);
    return followShutdown(context, single, state, options);
  }
  const { services, absences } = await select(context, selection);
  reportAbsences(context, selection, absences);
  return stopInOrder(context, services, state, options);
}

/** Deletes the volumes of the services' owner; if no service is left, only those of the caller. */
export async function removeWithVolumes(context: Context, selection: Selection): Promise<number> {
  const { application } = selection;
  if (application === undefined)
    throw new MesozooError(
      'BAD_ARGUMENT',
      '--volumes needs --application, or a file with a name: delete other volumes with "mesozoo volume rm"',
    );
  const { services, absences } = await select(context, selection);
  const owner = services[0]?.owner ?? (await send(context, 'user.get', {})).name;
  const result = {};
  const printJson = (value: unknown) => Object.assign(result, value);
  const exitCode = await stopInOrder({ ...context, printJson }, services, 'removing', {});
  if (exitCode !== exitCodes.ok) {
    context.report(
      `mesozoo: the volumes of ${application} are kept; to delete them, run the command again`,
    );
    return exitCode;
  }
  const volumes = (await listVolumes(context)).filter(
    (one) => one.application === application && one.owner === owner,
  );
  if (volumes.length === 0) reportAbsences(context, selection, absences);
  const deleted = await deleteVolumes(context, volumes);
  if (context.json) context.printJson({ ...result, volumes: deleted });
  return deleted.length === volumes.length ? exitCodes.ok : exitCodes.failed;
}

/** With one name as the argument, `--json` prints that service's result instead of a list. */
function getSingleName({ names, isFromFile }: Selection): string | undefined {
  return names.length === 1 && !isFromFile ? names[0] : undefined;
}

/** Returns the services, each after its dependencies, and a message for each name that has none. */
async function select(context: Context, { names, application, isFromFile }: Selection) {
  const { services: all } = await send(context, 'service.list', {});
  // A file without a name does not describe the service of an application, whatever its full name is.
  const inScope = all
    .filter((one) => one.application === application || (application === undefined && !isFromFile))
    .map(({ name }) => name);
  const found =
    application === undefined ? names.filter((name) => inScope.includes(name)) : inScope;
  const byName = new Map(all.map((service) => [service.name, service]));
  const absences = names
    .filter((name) => !found.includes(name))
    .map(
      (name) => `there is no service ${name}${byName.has(name) ? ' outside an application' : ''}`,
    );
  if (application !== undefined && found.length === 0)
    absences.push(`there is no service of the application ${application}`);
  const ordered = sortByDependencies(found, (name) => byName.get(name)?.dependsOn ?? []);
  return { services: ordered.map((name) => byName.get(name)!), absences };
}

/** Throws NO_SERVICE, unless the names are from a file. */
function reportAbsences(
  context: Context,
  { isFromFile }: Selection,
  absences: readonly string[],
): void {
  for (const message of absences) {
    if (!isFromFile) throw new MesozooError('NO_SERVICE', message);
    context.report(`mesozoo: ${message}`);
  }
}

/** Dependents are asked first, so that the master keeps their dependencies until they have stopped. */
async function stopInOrder(
  context: Context,
  services: readonly ServiceSummary[],
  state: ShutdownState,
  options: FollowOptions,
): Promise<number> {
  const names = services.map(({ name }) => name).reverse();
  for (const name of names) await requestStop(context, name, state);
  return followAll(context, names, (own, name) => followShutdown(own, name, state, options));
}

/**
 * If the reply to a removal is lost, the repeated request finds no service, so NO_SERVICE counts as
 * success here. A caller must therefore check first that the name exists.
 */
async function requestStop(context: Context, name: string, state: ShutdownState) {
  if (state === 'stopping') await send(context, 'service.stop', { name });
  else
    await send(context, 'service.remove', { name }, { idempotent: true }).catch(
      ignoreCodes('NO_SERVICE'),
    );
}
