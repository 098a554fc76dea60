/** The fields by which tasks, services and launches refer to a source (docs/design/sources.md). */
import { z } from 'zod';
import { MesozooError } from '../core/errors.ts';
import { limits } from '../core/limits.ts';
import { hashPattern } from './objects.ts';

/** Set in a task that has a source, to its id. */
export const SOURCE_VARIABLE = 'MESOZOO_SOURCE';

export const sourceId = z
  .string()
  .regex(hashPattern, 'the id of a source: 64 hexadecimal digits, as `mz.source.commit` returns');

export function isInsideSource(path: string): boolean {
  return /^[^/\0][^\0]*$/.test(path) && !path.split('/').includes('..');
}

const sourcePath = z
  .string()
  .max(limits.sourcePathBytes)
  .refine(isInsideSource, 'a relative path inside the source, without ".."');
const command = z
  .string()
  .min(1)
  .max(16 * 1024)
  .refine((text) => !text.includes('\0'), 'a text without NUL');

const installSettings = z.strictObject({
  command: command.describe('A command for /bin/sh -c'),
  inputs: z
    .array(sourcePath)
    .max(256)
    .optional()
    .describe(
      'The files, directories and patterns of the source that the command sees; default: the manifests and lock files of npm, pnpm, uv and pip',
    ),
});
export type InstallSettings = z.output<typeof installSettings>;

export const sourceFields = {
  source: sourceId
    .optional()
    .describe("The id of one of the owner's sources. The command starts in its own copy of it"),
  install: z
    .union([command, installSettings], 'expected a command, or {command, inputs}')
    .optional()
    .describe(
      'A command, or `{command, inputs}`, that installs the dependencies of `source`. It runs once for each host and content of its inputs',
    ),
};

const reference = z.string().min(1).max(256);
export const sourceOf = z
  .union(
    [z.strictObject({ service: reference }), z.strictObject({ task: reference })],
    'expected {service: NAME} or {task: ID}',
  )
  .optional()
  .describe(
    "Takes `source`, and by default `install`, from the owner's `{service}` as it is deployed, or from a `{task}`, such as the submitter's own `$MESOZOO_TASK_NUMBER`. Not compared by an idempotency key",
  );

/** `command.source` of a `TaskInfo`. Such a command has no `working_directory`. */
export const launchSource = z.object({
  id: sourceId,
  /** The user to whom the source belongs. An agent must not share cached objects between users. */
  owner: z.string().max(256),
  /** The working directory, relative to the copy. Default: its root. */
  directory: sourcePath.optional(),
  install: installSettings.optional(),
  /** For `agent.request.source`. The leader adds it to the launch message. It does not expire. */
  grant: z.string().max(64).optional(),
});
export type LaunchSource = z.output<typeof launchSource>;

export function createSourcesGateError(): MesozooError {
  return new MesozooError(
    'NOT_FINALIZED',
    'sources need the cluster version 1.6: an operator can run "mesozoo upgrade finalize"',
  );
}

interface SourceSettings {
  readonly source?: string | undefined;
  readonly sourceOf?: unknown;
  readonly install?: string | InstallSettings | undefined;
  readonly cwd?: string | undefined;
}

/** Returns why the fields of a submitted request do not go together. */
export function findSourceConflict(request: SourceSettings): string | undefined {
  const { source, sourceOf, install, cwd } = request;
  if (source !== undefined && sourceOf !== undefined) return 'give source or sourceOf, not both';
  const hasSource = (source ?? sourceOf) !== undefined;
  if (install !== undefined && !hasSource) return 'install: requires source';
  return hasSource && cwd?.startsWith('/')
    ? 'cwd: a task with a source starts in its copy: give a relative path, or none'
    : undefined;
}

/** Returns the working directory if it is a path on the host, and not a part of a source. */
export function getHostDirectory({ source, cwd }: SourceSettings): string | undefined {
  return source === undefined ? cwd : undefined;
}

export function toLaunchSource(request: SourceSettings, owner: string): LaunchSource | undefined {
  const { source: id, install, cwd } = request;
  if (id === undefined) return undefined;
  return {
    id,
    owner,
    ...(cwd !== undefined && { directory: cwd }),
    ...(install !== undefined && {
      install: typeof install === 'string' ? { command: install } : install,
    }),
  };
}
