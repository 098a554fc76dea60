/** Compares a Compose file with this machine: its agent, and what Compose itself has created here. */
import { MesozooError } from '#protocol/core/errors.ts';
import type { ServiceInput } from '#protocol/services/service-spec.ts';
import { listAgents } from '../core/agent-lookup.ts';
import type { Context } from '../core/context.ts';
import type { ComposeFile } from './compose/compose-file.ts';
import { send } from './requests.ts';

type Source = Pick<ComposeFile, 'application' | 'command' | 'project' | 'listInEngine'>;

interface Container {
  readonly service: string;
  readonly isRunning: boolean;
  /** Paths of the host, and names of volumes. */
  readonly mounts: readonly string[];
}

const CONTAINER_FORMAT = '{{.Label "com.docker.compose.service"}},{{.State}},{{.Mounts}}';

/** Throws BAD_ARGUMENT, and warns of data that a new application does not get. */
export async function checkComposeHost(
  context: Context,
  file: Source,
  specs: readonly ServiceInput[],
): Promise<void> {
  await requireAgent(context, specs);
  const containers = listContainers(file);
  requireStopped(file, containers);
  const { services } = await send(context, 'service.list', {});
  if (!services.some(({ application }) => application === file.application))
    reportDockerVolumes(context, file, containers);
}

async function requireAgent(context: Context, specs: readonly ServiceInput[]): Promise<void> {
  const tied = specs.find(({ constraints }) => constraints !== undefined);
  if (tied === undefined) return;
  const hostname = tied.constraints![0]!.equals;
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

function reportDockerVolumes(
  context: Context,
  file: Source,
  containers: readonly Container[],
): void {
  const labelled = file.listInEngine('volume', 'ls', '--quiet');
  // Anonymous and external volumes do not have the project's label.
  const mounted = containers.flatMap(({ mounts }) => mounts).filter((one) => !one.startsWith('/'));
  const declared = Object.values(file.project.volumes ?? {}).flatMap((one) => one?.name ?? []);
  const names = [...new Set([...(labelled ?? declared), ...mounted])];
  if (names.length === 0) return;
  context.report(
    `mesozoo: warning: ${file.application} does not get the data in the Docker volumes ${names.join(', ')}${labelled ? '' : ', if they exist'}; to keep it, see "Move from Compose" in docs/guides/compose-files.md`,
  );
}
