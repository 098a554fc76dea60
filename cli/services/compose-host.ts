/** Compares a Compose file with this machine: its agent, and what Compose itself has created here. */

import type { VolumeView } from '#protocol/cluster/volume-api.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import type { Constraint } from '#protocol/resources/constraints.ts';
import type { ServiceInput } from '#protocol/services/service-spec.ts';
import { toFullName } from '#protocol/services/spec/names.ts';
import { listAgents } from '../core/agent-lookup.ts';
import type { Context } from '../core/context.ts';
import type { ComposeFile } from './compose/compose-file.ts';
import type { OwnerOptions } from './owner.ts';
import { send } from './requests.ts';
import { type EmptyVolumesOptions, listOwnVolumes, START_EMPTY } from './volumes.ts';

type Source = Pick<
  ComposeFile,
  'application' | 'command' | 'project' | 'listInEngine' | 'listEngineVolumes'
>;

interface Container {
  readonly service: string;
  readonly isRunning: boolean;
  /** Paths of the host, and names of volumes. */
  readonly mounts: readonly string[];
}

const CONTAINER_FORMAT = '{{.Label "com.docker.compose.service"}},{{.State}},{{.Mounts}}';

/** Throws BAD_ARGUMENT, also if the application would start without data that Compose gives it. */
export async function checkComposeHost(
  context: Context,
  file: Source,
  specs: readonly ServiceInput[],
  options: OwnerOptions & EmptyVolumesOptions = {},
): Promise<void> {
  await requireAgent(context, specs);
  const containers = listContainers(file);
  requireStopped(file, containers);
  if (options.emptyVolumes) return;
  const volumes = await listOwnVolumes(context, options.owner);
  const { services } = await send(context, 'service.list', {});
  const isOurs = ({ application }: { application?: string | undefined }) =>
    application === file.application;
  requireNoneShared(file, volumes);
  if (!services.some(isOurs) && !volumes.some(isOurs))
    checkDockerVolumes(context, file, containers);
}

async function requireAgent(context: Context, specs: readonly ServiceInput[]): Promise<void> {
  const tied = specs.find(({ constraints }) => constraints !== undefined);
  if (tied === undefined) return;
  const { equals: hostname } = tied.constraints![0] as Constraint;
  const agents = await listAgents(context.connection);
  if (agents.some((one) => [one.hostname, one.alias].includes(hostname) && one.state !== 'gone'))
    return;
  throw new MesozooError(
    'BAD_ARGUMENT',
    `${tied.name} uses a path or a built image of ${hostname}, which has no agent: apply the file on the host where it should run`,
  );
}

/** A client needs no access to an engine, and then sees none. */
function listContainers(file: Source): Container[] {
  // Our own containers inherit the project's label from an image that Compose has built.
  const options = ['--all', '--no-trunc', '--filter=label=com.docker.compose.config-hash'];
  const lines = file.listInEngine('ps', ...options, '--format', CONTAINER_FORMAT) ?? [];
  return lines.map((line) => {
    const [service = '', state, ...mounts] = line.split(',');
    return {
      service,
      isRunning: state !== 'exited' && state !== 'created',
      mounts: mounts.filter(Boolean),
    };
  });
}

/** A lock file with a process id does not keep the databases of two containers apart. */
function requireStopped({ project, command }: Source, containers: readonly Container[]): void {
  for (const { service, mounts } of containers.filter(({ isRunning }) => isRunning)) {
    const shared = project.services[service]?.volumes?.find(
      ({ type, source = '', read_only }) =>
        type === 'bind' && !read_only && mounts.includes(source.replace(/\/$/, '')),
    );
    if (shared !== undefined)
      throw new MesozooError(
        'BAD_ARGUMENT',
        `${service} still runs under Compose, so two containers would write to ${shared.source}. Run: ${command} stop`,
      );
  }
}

/** Returns the names in Docker of the volumes that Compose would create. */
function listDeclared({ project }: Source): string[] {
  return Object.values(project.volumes ?? {}).flatMap((one) =>
    one?.external ? [] : (one?.name ?? []),
  );
}

/** Under Compose, projects share a volume by its `name`. Applications each get their own. */
function requireNoneShared(file: Source, volumes: readonly VolumeView[]): void {
  for (const declared of listDeclared(file)) {
    // This is the name that Compose gives by itself.
    if (declared.startsWith(`${file.project.name}_`)) continue;
    if (volumes.some(({ name }) => name === toFullName(file.application, declared))) continue;
    const shared = volumes.find(
      ({ name, application }) =>
        application !== file.application &&
        (name === toFullName(application, declared) || name === declared.replace('_', '-')),
    );
    if (shared !== undefined)
      throw new MesozooError(
        'BAD_ARGUMENT',
        `volumes: ${file.application} would get a volume ${declared} of its own, and not share ${shared.name}. To share it, declare it as {name: ${shared.name}, external: true}. ${START_EMPTY}`,
      );
  }
}

function checkDockerVolumes(
  context: Context,
  file: Source,
  containers: readonly Container[],
): void {
  const remedy = 'see "Move from Compose" in docs/services/compose.md';
  const [declared, existing] = [listDeclared(file), file.listEngineVolumes()];
  if (existing === undefined && declared.length > 0)
    context.report(
      `mesozoo: warning: ${file.application} does not get the data in the Docker volumes ${declared.join(', ')}, if they exist; to keep it, ${remedy}`,
    );
  const anonymous = containers
    .filter(({ service }) => Object.hasOwn(file.project.services, service))
    .flatMap(({ mounts }) => mounts.filter((one) => /^[0-9a-f]{64}$/.test(one)));
  const names = new Set([...declared.filter((name) => existing?.includes(name)), ...anonymous]);
  if (names.size > 0)
    throw new MesozooError(
      'BAD_ARGUMENT',
      `${file.application} would start without the data in the Docker volumes ${[...names].join(', ')}. To keep the data, copy it and mount the copy: ${remedy}. ${START_EMPTY}`,
    );
}
