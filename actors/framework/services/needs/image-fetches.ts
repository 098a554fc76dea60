/**
 * Has an agent find or pull an image. The reconciler asks in each pass until it has the answer, so
 * nothing is stored: a new leader asks again, and a restarted agent begins again.
 */

import type { AgentMessages } from '#protocol/agents/messages.ts';
import { formatImageDenial } from '#protocol/auth/image-permission.ts';
import {
  getImageReference,
  getRepository,
  type ImageRequest,
} from '#protocol/services/spec/images.ts';
import type { ImageFetch, Service, Version } from '../model/records.ts';
import type { Deps } from '../store/deps.ts';
import { explainMissingImage } from './image.ts';

const RESEND_MS = 2_000;
/** An agent replies to each repetition, however long its pull takes. */
const SILENT_AFTER_MS = 15_000;
/** An image may be loaded or removed at any time, so an answer counts only for this long. */
export const ANSWER_AGE_MAX_MS = 10_000;
const REQUEST_ID_MAX = 2 ** 32;

/** Starts or continues a fetch. A result that is older than `ageMaxMs` is fetched again. */
export function fetchImage(
  { ports, serviceHost }: Deps,
  service: Service,
  agentId: string,
  request: ImageRequest,
  ageMaxMs = Number.POSITIVE_INFINITY,
): Pick<ImageFetch, 'result'> & { readonly isSilent: boolean } {
  const { imageFetches } = service.volatile;
  const nowMs = ports.clock.monotonicMs();
  const key = `${agentId} ${request.pull} ${request.name}`;
  let fetch = imageFetches.get(key);
  if (fetch === undefined || (fetch.result && nowMs - fetch.heardAtMs > ageMaxMs)) {
    const requestId = Math.floor(ports.random.next() * REQUEST_ID_MAX);
    fetch = { ...request, agentId, requestId, heardAtMs: nowMs };
    imageFetches.set(key, fetch);
  }
  const { result, requestId, sentAtMs, heardAtMs } = fetch;
  if (result === undefined && (sentAtMs === undefined || nowMs - sentAtMs >= RESEND_MS)) {
    fetch.sentAtMs = nowMs;
    serviceHost.fetchImage(agentId, { ...request, service: service.name, requestId });
  }
  return { result, isSilent: result === undefined && nowMs - heardAtMs > SILENT_AFTER_MS };
}

/** Has the agent fetch the version's image. Returns undefined once it has that image. */
export function provideImage(
  deps: Deps,
  service: Service,
  version: Version,
  agentId: string,
): { readonly message: string; readonly hasFailed: boolean } | undefined {
  const { image, request } = version;
  if (image === undefined) return undefined;
  if (!deps.serviceHost.isImageAllowed(service.owner, agentId))
    return { message: formatImageDenial(service.owner), hasFailed: false };
  const name = getImageReference(image);
  const pull = image.digest === undefined ? 'never' : 'missing';
  const { result } = fetchImage(deps, service, agentId, { name, pull }, ANSWER_AGE_MAX_MS);
  if (result === undefined)
    return { message: `${agentId} fetches the image ${request.image}`, hasFailed: false };
  if (result.image !== undefined) return undefined;
  const error = result.error && `on ${agentId}, ${result.error}`;
  return { message: error ?? explainMissingImage(version, agentId), hasFailed: true };
}

export function recordFetchReply(
  { volatile }: Service,
  { agentId, requestId, result }: AgentMessages['imageFetched'],
  nowMs: number,
): void {
  const fetch = volatile.imageFetches
    .values()
    .find((one) => one.agentId === agentId && one.requestId === requestId);
  if (fetch === undefined || fetch.result !== undefined) return;
  fetch.heardAtMs = nowMs;
  // Other agents will pull the digest, so one agent must not choose its repository.
  const isForeign = result?.image?.digest?.startsWith(`${getRepository(fetch.name)}@`) === false;
  fetch.result = isForeign ? { error: 'it has named an image of another repository' } : result;
  // A pull does not count toward the deadline. The agent ends one that makes no progress.
  if (result === undefined && fetch.pull !== 'never') volatile.progress = undefined;
}

/** Whether the agent has pulled the version's image for `provideImage`, or had it already. */
export function wasProvided({ volatile }: Service, { image }: Version, agentId?: string): boolean {
  return volatile.imageFetches
    .values()
    .some((one) => one.agentId === agentId && one.name === image?.digest && one.result?.image);
}
