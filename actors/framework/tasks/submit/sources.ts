/** Gives a request the source of a service or of another task, and a retry a new source. */
import type { Caller } from '#actors/shared/auth/caller.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { getHostDirectory } from '#protocol/sources/fields.ts';
import type { TaskRequest } from '#protocol/tasks/task-request.ts';
import type { Submission } from '../model/submission.ts';

type Owned = Pick<Submission, 'owner' | 'request'>;
export type SourceChanges = Pick<TaskRequest, 'source' | 'install'>;

/** Throws NO_SERVICE or NO_TASK. */
export type SourceLookup = (reference: NonNullable<TaskRequest['sourceOf']>) => Owned;

/**
 * Returns the request with the `source` and `install` that its `sourceOf` names now. The field
 * itself stays, so that an idempotency key does not compare them. Throws as `lookUp`, or NO_SOURCE.
 */
export function resolveSourceOf({ request, owner }: Owned, lookUp: SourceLookup): TaskRequest {
  const { sourceOf } = request;
  if (sourceOf === undefined) return request;
  const named = lookUp(sourceOf);
  const { source, install } = named.request;
  if (named.owner === owner && source !== undefined)
    return { ...request, source, install: request.install ?? install };
  const name = 'service' in sourceOf ? `the service ${sourceOf.service}` : `task ${sourceOf.task}`;
  throw new MesozooError(
    'NO_SOURCE',
    `sourceOf: ${name} has no source that belongs to ${owner}: send a directory with --source`,
  );
}

/** Returns the submission of a retry with other code. Throws NOT_ALLOWED or BAD_REQUEST. */
export function replaceSource(
  submission: Submission,
  changes: SourceChanges,
  caller: Caller,
): Submission {
  if ((changes.source ?? changes.install) === undefined) return submission;
  const { owner, request } = submission;
  // A role's manager must not choose what runs under the owner's account.
  if (caller.name !== owner && !caller.may('operate'))
    throw new MesozooError('NOT_ALLOWED', `only ${owner} may retry this task with other code`);
  const { source = request.source, install = request.install } = changes;
  if (source === undefined) throw new MesozooError('BAD_REQUEST', 'install: requires source');
  // The copy takes the place of a shared directory, so the task can now run on any host.
  const cwd = getHostDirectory(request) === undefined ? request.cwd : undefined;
  return {
    ...submission,
    request: { ...request, source, install, cwd, sourceOf: undefined },
    directoryAgents: undefined,
    directoryMarker: undefined,
  };
}
