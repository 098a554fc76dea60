/**
 * Refuses a start or a change of members in a NATS account that another cluster uses
 * (docs/design/consensus.md#a-second-cluster).
 */
import { setTimeout as pause } from 'node:timers/promises';
import type { Transport } from '#actors/ports/actor.ts';
import { decode, encode } from '#protocol/core/codec.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { createSubjects, type Subjects } from '#protocol/nats/subjects.ts';
import { createLogger } from '#runtime/basics/log.ts';
import { DEFAULT_CLUSTER } from '#runtime/nats/cluster-name.ts';
import { connectTransport } from '#runtime/nats/nats.ts';
import { applySecretOverrides, type DataDirectory } from '../config/data-directory.ts';
import { chooseMasterAddress, type ExternalNats } from '../config/external-nats.ts';
import { EXTERNAL_NATS_GUIDE } from './external-check.ts';

const CONNECT_MS = 5_000;
const GATHER_MS = 1_000;
/** The time for the other of two simultaneous starts to become ready, notice this one, and stop. */
const CONTEST_MS = 30_000;

/** Rejects with WRONG_DATA_DIRECTORY if a coord answers whose cluster is not that of `data`. */
export async function assertNoOtherCluster(data: DataDirectory, nats: ExternalNats): Promise<void> {
  const otherId = await findOtherCluster(data, nats);
  if (otherId !== undefined) throw refuseStart(nats.client.url, otherId);
}

/**
 * Like `assertNoOtherCluster`, for a cluster whose coords have just started. Of two that start
 * together, the one with the lower id waits for the other to stop.
 */
export async function awaitSoleCluster(data: DataDirectory, nats: ExternalNats): Promise<void> {
  const ownId = data.readCluster()!.clusterId;
  const untilMs = performance.now() + CONTEST_MS;
  for (;;) {
    const otherId = await findOtherCluster(data, nats);
    if (otherId === undefined) return;
    if (otherId < ownId || performance.now() > untilMs) throw refuseStart(nats.client.url, otherId);
    await pause(GATHER_MS);
  }
}

/**
 * For a change of members, whose request either cluster could take. Rejects with UNAVAILABLE if two
 * clusters answer, or one that is not `ownId`.
 */
export async function assertOneCluster(
  transport: Transport,
  subjects: Subjects,
  ownId: string | undefined,
): Promise<void> {
  const ids = new Set(ownId === undefined ? [] : [ownId]);
  await findCluster(transport, subjects, (id) => ids.add(id).size > 1);
  if (ids.size > 1)
    throw new MesozooError(
      'UNAVAILABLE',
      `the clusters ${[...ids].join(' and ')} share a NATS account, and either could get this change: stop one with "mesozoo down" first`,
    );
}

/** Asks on a connection of its own, because other clusters ignore the supervisor's. */
async function findOtherCluster(
  data: DataDirectory,
  nats: ExternalNats,
): Promise<string | undefined> {
  const ownId = data.readCluster()?.clusterId;
  const password = applySecretOverrides(data.peekSecrets()).master;
  const { transport, close } = await connectTransport({
    ...chooseMasterAddress(nats, { user: 'master', password }),
    role: 'master',
    name: 'supervisor-check',
    log: createLogger({ level: 'silent', fields: {} }),
    firstConnectTimeoutMs: CONNECT_MS,
    onClosed: () => undefined,
  });
  return findCluster(transport, createSubjects(DEFAULT_CLUSTER), (id) => id !== ownId).finally(
    close,
  );
}

/** Asks all coords for their cluster's id, and resolves with the first that matches. */
async function findCluster(
  transport: Transport,
  subjects: Subjects,
  matches: (clusterId: string) => boolean,
): Promise<string | undefined> {
  const reply = `${transport.inbox}.clusters`;
  const { promise, resolve } = Promise.withResolvers<string | undefined>();
  const timer = setTimeout(resolve, GATHER_MS, undefined);
  const subscription = transport.subscribe(reply, ({ payload, status }) => {
    // A status is NATS' own reply that nobody subscribes to the subject, so there is no coord.
    if (status !== undefined) return resolve(undefined);
    const clusterId = readClusterId(payload);
    if (clusterId !== undefined && matches(clusterId)) resolve(clusterId);
  });
  transport.publish(subjects.quorumState(), encode({}, 'json'), { reply });
  const found = await promise;
  clearTimeout(timer);
  subscription.unsubscribe();
  return found;
}

/** Returns undefined for a coord with an empty disk, and for a reply of any other subscriber. */
function readClusterId(payload: Uint8Array): string | undefined {
  try {
    const { clusterId } = decode(payload).value;
    return typeof clusterId === 'string' && /^[\w-]+$/.test(clusterId) ? clusterId : undefined;
  } catch (error) {
    if (!(error instanceof MesozooError)) throw error;
    return undefined;
  }
}

function refuseStart(url: string, otherId: string): MesozooError {
  return new MesozooError(
    'WRONG_DATA_DIRECTORY',
    `another cluster (${otherId}) answers at ${url}, and a NATS account holds only one. ` +
      'For a second cluster, use another account, or omit --nats and --context to get a NATS server of its own. ' +
      `To add this host to that cluster, see "Agents on further hosts" in ${EXTERNAL_NATS_GUIDE}`,
  );
}
