/** What a user should know about a version, although nothing is wrong. `apply` and `status` print it. */

import { findImageHealthCheck } from '#protocol/services/lifecycle/image-health-check.ts';
import { listDeclarationNotes } from '../declarations/notes.ts';
import type { Service, Version } from '../model/records.ts';
import { listPortNotes } from '../networks/notes.ts';
import type { RolloutDeps } from '../rollout/instances.ts';

/** Returns clauses without a final period. The version may not have its image yet. */
type NoteSource = (version: Version, service: Service, deps: RolloutDeps) => readonly string[];

const sources: readonly NoteSource[] = [
  listHealthCheckNotes,
  listImageSourceNotes,
  listDeclarationNotes,
  listPortNotes,
];

export function listNotes(deps: RolloutDeps, service: Service, version: Version): string[] {
  return sources.flatMap((list) => list(version, service, deps));
}

function listImageSourceNotes({ image, request, isUnresolved }: Version): string[] {
  if (request.image === undefined || isUnresolved) return [];
  if (image === undefined)
    return [`each start looks up ${request.image} again, until you apply the file once more`];
  if (image.digest !== undefined) return [];
  return [`the image ${request.image} is from no registry, so it runs only on agents that have it`];
}

function listHealthCheckNotes(version: Version): string[] {
  const isWritten = Boolean(version.settings.imageHealthCheck);
  const isUsed = findImageHealthCheck(version) !== undefined;
  if (version.image === undefined || version.isUnresolved || isWritten === isUsed) return [];
  return isUsed
    ? ["an instance is ready only while it passes its image's HEALTHCHECK"]
    : ['imageHealthCheck has no effect, because the image has no HEALTHCHECK'];
}
