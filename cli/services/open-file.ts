/** Opens a service file or a Compose file. All errors are BAD_ARGUMENT. */
import { basename } from 'node:path';
import { MesozooError } from '#protocol/core/errors.ts';
import type { Platform } from '../core/context.ts';
import { ComposeFile, type ComposeOptions } from './compose/compose-file.ts';
import { ServiceFile } from './file/service-file.ts';
import type { Selection } from './selection.ts';

/** The names for which Compose looks. The content cannot decide: some files are valid in both formats. */
const COMPOSE_NAME = /^(docker-)?compose\.ya?ml$/;

export async function openFile(
  path: string,
  platform: Platform,
  options: ComposeOptions,
): Promise<{ file: ServiceFile; compose?: ComposeFile }> {
  if (!isComposeFile(path, options))
    return { file: await ServiceFile.open(path, platform, options) };
  const compose = await ComposeFile.open(path, platform, options);
  return { file: compose.translate(), compose };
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

function isComposeFile(path: string, { compose, projectName, profile }: ComposeOptions): boolean {
  if (compose ?? COMPOSE_NAME.test(basename(path))) return true;
  if (projectName === undefined && profile === undefined) return false;
  throw new MesozooError(
    'BAD_ARGUMENT',
    `--project-name and --profile are for Compose files: if ${path} is one, pass --compose`,
  );
}
