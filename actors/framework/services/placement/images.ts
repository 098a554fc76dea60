/** Has the agents of new instances fetch their image, and follows which agents have a local one. */

import { measureEncrypted } from '#actors/shared/auth/record-cipher.ts';
import {
  type Definition,
  getDeployment,
  getVersion,
  type Instance,
  listInstances,
  listLiveVersions,
  type Service,
  type Version,
} from '../model/records.ts';
import { getImageHolders } from '../needs/image.ts';
import { ANSWER_AGE_MAX_MS, fetchImage, provideImage } from '../needs/image-fetches.ts';
import type { Deps } from '../store/deps.ts';
import { BINDING_RULES, collectAllowedIds, type Rule } from './rules.ts';
import { awaitSuccessor, withdrawIfQueued } from './waits.ts';

/** The most values that a constraint can list. */
export const HOLDERS_MAX = 256;
/** Room for one agent's id in a record. */
const HOLDER_BYTES = 128;
const HEALTHY_ANSWER_AGE_MAX_MS = 60_000;

/** These rules do not keep an agent from fetching an image. */
export const IGNORED_FOR_FETCH: readonly Rule[] = [...BINDING_RULES, 'image', 'proxy'];

/** Returns the open agents that may fetch the version's image. */
export function listEngineAgents(deps: Deps, definition: Definition, owner: string): string[] {
  return [...collectAllowedIds(deps, { owner, definition }, IGNORED_FOR_FETCH)].sort();
}

/** A write that the tree rejects would make the leader step down. */
export function fitsRecord(deps: Deps, version: Version): boolean {
  const holdersBytes = version.image?.digest === undefined ? HOLDERS_MAX * HOLDER_BYTES : 0;
  return measureEncrypted(version) + holdersBytes <= deps.getRecordBytesMax();
}

/** Whether `predecessor` may stop, because its successor's agent has the image. If not, records why. */
export function isImageProvided(
  deps: Deps,
  service: Service,
  version: Version,
  agentId: string,
  predecessor: Instance,
): boolean {
  const wait = provideImage(deps, service, version, agentId);
  if (wait === undefined) return true;
  awaitSuccessor(predecessor, 'can start', () => wait.message);
  // An update fails, while a drain keeps trying.
  if (wait.hasFailed && predecessor.version !== version.number)
    service.volatile.imageFailure = wait.message;
  return false;
}

/** Call in each pass. Follows where local images are, and the pulls of a deployment's launches. */
export function observeImages(deps: Deps, service: Service): void {
  if (!service.chart.isActive) return;
  for (const version of listLiveVersions(service))
    if (getImageHolders(version) !== undefined) updateHolders(deps, service, version);
  if (getDeployment(service).chart.isFinal) return;
  for (const { chart, taskId, location, version } of listInstances(service)) {
    const state = chart.value === 'starting' && deps.tasks.get(taskId!)?.state;
    // The launch reports its own failure. This fetch only keeps its pull from using up the deadline.
    if (location && (state === 'TASK_STAGING' || state === 'TASK_STARTING'))
      provideImage(deps, service, getVersion(service, version), location.agentId);
  }
}

function updateHolders(deps: Deps, service: Service, version: Version): void {
  const image = version.image!;
  const isSettled = service.chart.value === 'healthy' || service.chart.value === 'completed';
  const ageMaxMs = isSettled ? HEALTHY_ANSWER_AGE_MAX_MS : ANSWER_AGE_MAX_MS;
  const holders = new Set(image.holders);
  const request = { name: image.id, pull: 'never' } as const;
  for (const agentId of listEngineAgents(deps, version, service.owner)) {
    const { result } = fetchImage(deps, service, agentId, request, ageMaxMs);
    if (result === undefined || result.error !== undefined) continue;
    if (result.image === undefined) holders.delete(agentId);
    else if (holders.size < HOLDERS_MAX) holders.add(agentId);
  }
  if (`${[...holders]}` === `${image.holders}`) return;
  deps.store.setImage(version, { ...image, holders: [...holders] });
  // A queued task has the former agents in its constraints.
  for (const instance of listInstances(service)) withdrawIfQueued(deps, instance);
}
