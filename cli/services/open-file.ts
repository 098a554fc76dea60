/** Opens a service file or a Compose file. All errors are BAD_ARGUMENT. */
import { basename } from 'node:path';
import { MesozooError } from '#protocol/core/errors.ts';
import type { ServiceInput } from '#protocol/services/service-spec.ts';
import type { Context, Platform } from '../core/context.ts';
import { ComposeFile, type ComposeOptions } from './compose/compose-file.ts';
import { ServiceFile } from './file/service-file.ts';
import { send } from './requests.ts';
import type { Selection } from './selection.ts';

/** The names for which Compose looks. The content cannot decide: some files are valid in both formats. */
const COMPOSE_NAME = /^(docker-)?compose\.ya?ml$/;

export async function openFile(
  path: string,
  platform: Platform,
  options: ComposeOptions,
): Promise<ServiceFile> {
  if (!isComposeFile(path, options)) return ServiceFile.open(path, platform, options);
  const file = await ComposeFile.open(path, platform, options);
  return ServiceFile.fromTranslation(file.label, file.translate());
}

export async function selectByFile(
  path: string,
  platform: Platform,
  options: ComposeOptions,
): Promise<Selection> {
  if (isComposeFile(path, options)) {
    const { application } = await ComposeFile.open(path, platform, options);
    return { names: [], application, isFromFile: true };
  }
  const file = await ServiceFile.open(path, platform, options);
  return {
    names: file.application ? [] : file.listNames(),
    application: file.application,
    isFromFile: true,
  };
}

/** Refuses a translation that is tied to this machine, unless the cluster has an agent here. */
export async function checkComposeHost(
  context: Context,
  services: readonly ServiceInput[],
): Promise<void> {
  const tied = services.find(({ constraints }) => constraints !== undefined);
  if (tied === undefined) return;
  const hostname = tied.constraints![0]!.equals;
  const { agents } = await send(context, 'cluster.state', {});
  if (agents.some((agent) => agent.hostname === hostname)) return;
  throw new MesozooError(
    'BAD_ARGUMENT',
    `${tied.name} uses a path or a built image of ${hostname}, which has no agent: apply the file on the host where it should run`,
  );
}

function isComposeFile(path: string, { compose, projectName, profile }: ComposeOptions): boolean {
  if (compose ?? COMPOSE_NAME.test(basename(path))) return true;
  if (projectName === undefined && profile === undefined) return false;
  throw new MesozooError(
    'BAD_ARGUMENT',
    `--project-name and --profile are for Compose files: if ${path} is one, pass --compose`,
  );
}
