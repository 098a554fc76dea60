/**
 * The checkpoint of the agent's id and of the highest master epoch that it has accepted (its
 * fencing token): a small file that is replaced atomically.
 *
 * An empty data directory creates a new agent. So does a corrupt file: without its epoch the agent
 * could accept messages from a deposed master, so nothing that ran under the old id is trusted.
 */

import { newAgentId, parseJoinedHost } from '#protocol/agents/agent-ids.ts';
import { anyText, check, integer, optional, record, unpackChecked } from '#protocol/core/checks.ts';
import { assertClusterVersion } from '#protocol/core/cluster-version.ts';
import { pack } from '#protocol/core/codec.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { assertFormat, formatVersions } from '#protocol/core/formats.ts';
import type { AgentId, Epoch } from '#protocol/core/ids.ts';
import type { Logger, Random, Storage } from '../../ports/actor.ts';
import { frame, readFrames } from './frames.ts';
import { throwOnFailure } from './journal.ts';

const FILE = 'agent';
const NO_EPOCH = 0 as Epoch;

export interface AgentIdentity {
  readonly format: number;
  readonly cluster: string;
  readonly agentId: AgentId;
  readonly epoch: Epoch;
  /** Absent until a master has sent one. It keeps older releases out of this directory. */
  readonly clusterVersion?: string | undefined;
  /** The incarnation that has created this id, or was last accepted by a master. */
  readonly incarnation?: string | undefined;
}

const isIdentity = check<AgentIdentity>(
  record({
    cluster: anyText,
    agentId: anyText,
    epoch: integer(),
    clusterVersion: optional(anyText),
    incarnation: optional(anyText),
  }),
);

interface IdentityScope {
  readonly cluster: string;
  readonly name?: string;
  readonly joinedHost?: string;
  readonly incarnation?: string | undefined;
}

/**
 * Returns undefined if the file is missing, corrupt or from another joined host. Throws
 * WRONG_DATA_DIRECTORY for the data of another cluster, and UNSUPPORTED_FORMAT.
 */
export function readIdentity(
  storage: Storage,
  { cluster, joinedHost }: IdentityScope,
  log: Logger,
): AgentIdentity | undefined {
  if (!storage.list().some((file) => file.name === FILE)) return undefined;
  const payload = readFrames(storage.read(FILE)).payloads[0];
  const identity = payload && unpackChecked(payload, record({ format: integer() }));
  if (identity) assertFormat('agentFiles', identity.format, "the agent's data directory");
  if (!isIdentity(identity)) {
    log.error('identity file is corrupt: starting as a new agent', { file: FILE });
    return undefined;
  }
  if (identity.clusterVersion !== undefined)
    assertClusterVersion(identity.clusterVersion, "the agent's data directory");
  if (identity.cluster !== cluster)
    throw new MesozooError(
      'WRONG_DATA_DIRECTORY',
      `the agent's data belong to the cluster "${identity.cluster}", not "${cluster}": use another directory`,
    );
  if (parseJoinedHost(identity.agentId) === joinedHost) return identity;
  log.warn('the host has rejoined: starting as a new agent', { was: identity.agentId });
  return undefined;
}

export function newIdentity(random: Random, scope: IdentityScope): AgentIdentity {
  const unique = [...random.bytes(8)].map((byte) => byte.toString(16).padStart(2, '0')).join('');
  const agentId = newAgentId(unique, scope);
  const { cluster, incarnation } = scope;
  return { format: formatVersions.agentFiles, cluster, agentId, incarnation, epoch: NO_EPOCH };
}

export function saveIdentity(storage: Storage, identity: AgentIdentity, saved: () => void): void {
  storage.replace(FILE, frame(pack(identity)), (failure) => {
    throwOnFailure(failure);
    saved();
  });
}
