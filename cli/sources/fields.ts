/**
 * The field `source` as a user writes it: a directory, or the id of a source that the cluster has.
 * A request keeps the directory, as an absolute path, until it has been checked and is sent.
 */
import { join } from 'node:path';
import { hashPattern } from '#protocol/sources/objects.ts';
import type { SubmitInput } from '#protocol/tasks/task-request.ts';

export type SourceFields = Pick<SubmitInput, 'source' | 'install'>;

const PLACEHOLDER_ID = '0'.repeat(64);

export function getSourceDirectory({ source }: Pick<SourceFields, 'source'>): string | undefined {
  return typeof source === 'string' && !hashPattern.test(source) ? source : undefined;
}

/** Returns the directory on this host that has the files of the task's working directory, if one does. */
export function getLocalDirectory(request: Partial<SubmitInput>): string | undefined {
  const { source, sourceOf, cwd } = request;
  if ((source ?? sourceOf) === undefined) return cwd;
  const directory = getSourceDirectory(request);
  return directory && join(directory, cwd ?? '');
}

export function abbreviateSourceId(id: string): string {
  return id.slice(0, 12);
}

/** Makes a directory absolute, and leaves an id as it is. */
export function resolveSource(source: string, resolveLocal: (path: string) => string): string {
  return hashPattern.test(source) ? source : resolveLocal(source);
}

/** Returns a request that a schema or a plan accepts, although its directory has not been read. */
export function withPlaceholderId<Request extends SourceFields>(request: Request): Request {
  return getSourceDirectory(request) ? { ...request, source: PLACEHOLDER_ID } : request;
}

interface WrittenFields {
  readonly source?: string | false | undefined;
  readonly install?: SourceFields['install'] | false;
  readonly image?: unknown;
  readonly sourceOf?: unknown;
}

/**
 * Returns `source` and `install` for a task or a service of a file, whose top level has `defaults`.
 * One with an image takes no source by default: a database must not restart after each edit.
 */
export function chooseSourceFields(
  written: WrittenFields,
  defaults: SourceFields,
  resolveLocal: (path: string) => string,
): SourceFields {
  const resolve = (source: WrittenFields['source']) =>
    source ? resolveSource(source, resolveLocal) : undefined;
  const shared = resolve(defaults.source);
  const inherits = (written.source ?? written.image ?? written.sourceOf) === undefined;
  const source = inherits ? shared : resolve(written.source);
  // The file's `install` is for the file's source, and would hardly suit another.
  const install = written.install ?? (source && source === shared ? defaults.install : undefined);
  return { ...(source && { source }), ...(install && { install }) };
}
