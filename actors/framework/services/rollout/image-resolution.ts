/**
 * Finds the image that a version's tag names now (docs/design/services.md#one-image-for-a-version).
 */

import type { ImageRequest } from '#protocol/services/spec/images.ts';
import { listInstances, type Service, type Version, type VersionImage } from '../model/records.ts';
import { explainMissingImage } from '../needs/image.ts';
import { fetchImage } from '../needs/image-fetches.ts';
import { explainAbandonedVolume, explainUnkeptVolume } from '../needs/volumes.ts';
import {
  fitsRecord,
  HOLDERS_MAX,
  IGNORED_FOR_FETCH,
  listEngineAgents,
} from '../placement/images.ts';
import { explainRejection, isBound } from '../placement/rules.ts';
import type { Deps } from '../store/deps.ts';

/** Another agent may have the login or the route that the first one lacks. */
const PULLS_MAX = 3;

export type Resolution =
  | { readonly image: VersionImage }
  | { readonly error: string }
  | { readonly waitingFor: () => string; readonly lacksAgent?: true };

/** Call in each pass while it returns `waitingFor`. `version.image` is what the tag last named. */
export function resolveImage(deps: Deps, service: Service, version: Version): Resolution {
  if (!deps.serviceHost.isSettled())
    return { waitingFor: () => 'it waits for the agents to register' };
  const agentIds = listEngineAgents(deps, version, service.owner);
  const isAlwaysPulled = version.request.container?.pull === 'always';
  const present = isAlwaysPulled ? undefined : findPresent(deps, service, version, agentIds);
  const found = present ?? pull(deps, service, version, agentIds);
  if (!('image' in found)) return found;
  const image = keepIdentity(version.image, found.image);
  if (!fitsRecord(deps, { ...version, image }))
    return { error: 'the service is too large to store with its image: send fewer files' };
  const next = { ...version, image };
  const error = explainAbandonedVolume(deps, service, next) ?? explainUnkeptVolume(next);
  if (error !== undefined) return { error };
  // An image without a digest is from no registry. No agent can pull it, so we find out which
  // agents have it.
  if (image.digest !== undefined) return { image };
  return findHolders(deps, service, { ...version, image }, agentIds);
}

/** Where the agents have different images under the tag, returns the one that was built last. */
function findPresent(
  deps: Deps,
  service: Service,
  { request, image: last }: Version,
  agentIds: readonly string[],
): Resolution | undefined {
  const answers = inspectOnAll(deps, service, request.image!, agentIds);
  if (answers === undefined) return { waitingFor: () => `it looks for the image ${request.image}` };
  const images = [...answers].flatMap(([foundOn, image]) => (image ? { ...image, foundOn } : []));
  // The agent that had the newest image may not have answered. Another one may still have an older
  // image under the tag, and we would deploy that. So the last image stays a candidate, unless it
  // is a local one whose agent has left.
  const isUsable = last && (last.digest !== undefined || deps.serviceHost.getAgent(last.foundOn));
  if (isUsable && !answers.has(last.foundOn)) images.push(last);
  const isFromSameAgent = ({ foundOn }: VersionImage) => Number(foundOn === last?.foundOn);
  const [image] = images.sort(
    (a, b) =>
      (b.createdAtMs ?? 0) - (a.createdAtMs ?? 0) || isFromSameAgent(b) - isFromSameAgent(a),
  );
  return image && { image };
}

function pull(
  deps: Deps,
  service: Service,
  version: Version,
  agentIds: readonly string[],
): Resolution {
  const name = version.request.image!;
  const request = { name, pull: version.request.container?.pull ?? 'missing' };
  // These agents will probably need the image, and have most of its layers.
  const used = new Set(listInstances(service).map(({ location }) => location?.agentId));
  const errors: string[] = [];
  for (const agentId of agentIds.toSorted((a, b) => Number(used.has(b)) - Number(used.has(a)))) {
    const { result, isSilent } = fetchImage(deps, service, agentId, request);
    // An agent replies repeatedly while it pulls. This one has stopped, so we try the next.
    if (isSilent) continue;
    if (result === undefined) return { waitingFor: () => `${agentId} pulls the image ${name}` };
    if (result.image) return { image: { ...result.image, foundOn: agentId } };
    if (errors.push(`on ${agentId}, ${result.error}`) === PULLS_MAX) break;
  }
  if (errors.length > 0) return { error: errors[0]! };
  const task = { owner: service.owner, definition: version };
  const explain = () => explainRejection(deps, task, IGNORED_FOR_FETCH) ?? 'none answers';
  return {
    waitingFor: () => `no agent can fetch the image ${name}: ${explain()}`,
    lacksAgent: true,
  };
}

/**
 * Keeps the last image if `found` is the same one, so that no instance is restarted for nothing.
 * Either the id or the digest may differ: a digest has another id on each platform, and a local
 * image gets a digest when it is pushed.
 */
function keepIdentity(last: VersionImage | undefined, found: VersionImage): VersionImage {
  const hasSameDigest = found.digest !== undefined && found.digest === last?.digest;
  if (last === undefined || (last.id !== found.id && !hasSameDigest)) return found;
  return { ...last, foundOn: found.foundOn, digest: found.digest ?? last.digest };
}

/** Fails if an instance that cannot leave its agent would have no successor. */
function findHolders(
  deps: Deps,
  service: Service,
  version: Version & { readonly image: VersionImage },
  agentIds: readonly string[],
): Resolution {
  const { image, request } = version;
  const answers = inspectOnAll(deps, service, image.id, agentIds);
  if (answers === undefined) return { waitingFor: () => `it looks for the image ${request.image}` };
  const isMissingOn = (agentId: string) => answers.has(agentId) && !answers.get(agentId);
  for (const { location } of isBound(service, version) ? listInstances(service) : [])
    if (location && isMissingOn(location.agentId))
      return { error: explainMissingImage(version, location.agentId) };
  const known = new Set([...(image.holders ?? []), ...answers.keys()]);
  const holders = [...known].filter((agentId) => !isMissingOn(agentId)).slice(0, HOLDERS_MAX);
  return { image: { ...image, holders } };
}

/** Returns undefined until all agents have answered. Omits those that cannot tell. */
function inspectOnAll(deps: Deps, service: Service, name: string, agentIds: readonly string[]) {
  const request: ImageRequest = { name, pull: 'never' };
  const fetches = agentIds.map((id) => ({ id, ...fetchImage(deps, service, id, request) }));
  if (fetches.some(({ result, isSilent }) => !result && !isSilent)) return undefined;
  const answered = fetches.filter(({ result }) => result && result.error === undefined);
  return new Map(answered.map(({ id, result }) => [id, result!.image]));
}
