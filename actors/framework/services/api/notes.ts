/** What a user should know about a version, although nothing is wrong. `apply` and `status` print it. */
import type { Service, Version } from '../model/records.ts';
import type { RolloutDeps } from '../rollout/instances.ts';

/** Returns clauses without a final period. The version may not have its image yet. */
type NoteSource = (version: Version, service: Service, deps: RolloutDeps) => readonly string[];

const sources: readonly NoteSource[] = [listLocalImageNotes];

export function listNotes(deps: RolloutDeps, service: Service, version: Version): string[] {
  return sources.flatMap((list) => list(version, service, deps));
}

function listLocalImageNotes({ image, request }: Version): string[] {
  if (image === undefined || image.digest !== undefined) return [];
  return [`the image ${request.image} is from no registry, so it runs only on agents that have it`];
}
