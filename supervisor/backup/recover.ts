/** Rebuilds a quorum from the coords of this host, after a majority has been lost for good. */

import { existsSync } from 'node:fs';
import { type StateImage, startNewHistory } from '#actors/coord/znodes/image.ts';
import { successor } from '#actors/coord/znodes/snapshot/snapshot.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { treePaths } from '#protocol/znodes/paths.ts';
import { applySecretOverrides, type DataDirectory } from '../config/data-directory.ts';
import { type Enrollment, readEnrollment, writeEnrollment } from '../hosts/model/enrollment.ts';
import { listServers, registrySchema } from '../hosts/model/registry.ts';
import { parseRegistry } from '../hosts/registry/store.ts';
import { readNewestState } from './coord-files.ts';
import { holdUnfinishedTasks } from './hold-tasks.ts';
import {
  assertSecretsMatch,
  invalidateEndPositions,
  markMovesAsRestored,
  replaceData,
  whileStopped,
  writeQuorum,
} from './new-quorum.ts';
import { hasMasterData } from './task-secrets.ts';

/**
 * Hosts ignore a host registry whose version is lower than one that they have seen. The surviving
 * coord may lack the last writes to it, so we raise the version far above any that they can have
 * seen.
 */
const REGISTRY_VERSION_JUMP = 100_000;

export interface RecoveryPlan {
  /** The coord whose data are kept. */
  readonly source: number;
  /** Ranks surviving hosts before `zxid`, which also counts a deposed leader's failed proposals. */
  readonly commitIndex: number;
  readonly zxid: number;
  readonly znodes: number;
  /** The newest modification time of a znode. */
  readonly lastWriteAtMs: number;
  readonly unreadableSlots: number;
  /** Whether this host has the task history and the secrets of tasks. */
  readonly hasMasterData: boolean;
  /** The unfinished batch tasks, which will not start until they are released. */
  readonly heldTasks: number;
  readonly oldCoords: readonly number[];
  readonly newCoords: readonly number[];
  /** The other hosts with a coord or master. */
  readonly removedHosts: readonly string[];
}

/**
 * Changes nothing unless `approve` resolves with true, and then resolves with the directory that
 * keeps the old files. Rejects with WRONG_DATA_DIRECTORY.
 */
export async function recoverQuorum(
  data: DataDirectory,
  approve: (plan: RecoveryPlan) => Promise<boolean>,
): Promise<string | undefined> {
  // For a mistyped path, this throws now. Locking would first create the directory.
  if (!existsSync(data.path)) data.readCoords();
  return whileStopped(data, async () => {
    const { present, lastNumber } = data.readCoords();
    const { member, image, commitIndex, unreadableSlots } = readNewestState(data, 'accepted');
    const secrets = applySecretOverrides(data.loadSecrets());
    assertSecretsMatch(image, secrets, data.secretsPath);
    const survey = {
      zxid: image.zxid,
      znodes: image.tree.size,
      lastWriteAtMs: findLastWrite(image),
    };
    const next = startNewHistory(image, Date.now());
    invalidateEndPositions(next);
    markMovesAsRestored(next);
    const { enrollment, removedHosts } = removeOtherServers(next, readEnrollment(data));
    const oldCoords = image.configuration.members.map(({ id }) => id);
    const plan = {
      ...survey,
      source: member,
      commitIndex,
      unreadableSlots,
      hasMasterData: hasMasterData(data),
      heldTasks: holdUnfinishedTasks(next, Date.now(), { keepsAgents: true }),
      oldCoords,
      newCoords: present,
      removedHosts,
    };
    if (!(await approve(plan))) return undefined;
    return replaceData(data, async (staging) => {
      await writeQuorum(staging, next, present, lastNumber, data.readCluster()?.version);
      if (enrollment !== undefined) writeEnrollment(staging, enrollment);
    });
  });
}

function findLastWrite({ tree }: StateImage): number {
  let lastMs = 0;
  for (let node = tree.find('/'); node !== undefined; node = successor(node))
    lastMs = Math.max(lastMs, node.mtimeMs);
  return lastMs;
}

/**
 * Fences the old members. NATS servers accept routes only from the hosts in the registry, and a
 * host that finds itself removed stops. Agent-only hosts stay.
 */
function removeOtherServers({ tree, zxid }: StateImage, local: Enrollment | undefined) {
  // This host has never issued an invitation, or no other host has joined it.
  if (local === undefined || local.servers.length === 0) return { removedHosts: [] };
  const node = tree.find(treePaths.hostRegistry);
  const registry = node && parseRegistry(node.data, node.version);
  const own = registry?.hosts.find(({ id }) => id === local.id);
  if (node === undefined || registry === undefined || own === undefined)
    throw new MesozooError(
      'WRONG_DATA_DIRECTORY',
      `the surviving data do not list the host ${local.name}: recover on another host, or use "backup save --stale" and "backup restore"`,
    );
  const masters = Math.max(1, own.masters);
  const others = registry.hosts.filter((host) => host !== own);
  const hosts = [
    { ...own, masters, leaving: undefined },
    ...others.filter((host) => !host.isTrusted),
  ];
  // All invitations are dropped: one may have been used by a write that is lost, and would then be
  // valid a second time.
  const content = JSON.stringify(registrySchema.parse({ ...registry, hosts, invitations: [] }));
  tree.setData(node, Buffer.from(content), zxid, Date.now());
  node.version += REGISTRY_VERSION_JUMP;
  const joined = local.joined && { ...local.joined, masters };
  return {
    enrollment: { ...local, joined, servers: listServers({ hosts }), version: node.version },
    removedHosts: others.filter((host) => host.isTrusted).map(({ name }) => name),
  };
}
