/** Test helpers that reconfigure a quorum under virtual time, as a client's request would. */
import type { MemberId, Slot } from '#protocol/core/ids.ts';
import { encodePeerMessage, type ReconfigRequest } from '../peers/peer-messages.ts';
import { type Client, type Cluster, subjects } from './cluster.ts';

export const SUPER = [{ scheme: 'super', id: '' }];
const NOTHING = { joining: null, leaving: null, newMembers: null, version: -1, identities: SUPER };

/**
 * Sends a reconfig request to the leader, if any, in another member's name. Does not wait for the
 * result.
 */
export function requestReconfig(
  cluster: Cluster,
  client: Client,
  request: string,
  change: Partial<ReconfigRequest>,
): void {
  const leader = cluster.leader();
  if (leader === undefined) return;
  const from = leader.id === 1 ? 2 : 1;
  const message = { type: 'reconfigRequest', from: from as MemberId, request, after: 0 as Slot };
  const bytes = encodePeerMessage({ ...NOTHING, ...change, ...message } as ReconfigRequest);
  client.send(subjects.quorumMember(leader.id), bytes);
}

export const serverLine = (id: number, role = 'participant') =>
  `server.${id}=h:2888:3888:${role};h:${2180 + id}`;

/** The leader's membership, formatted as `1,2,3 4`, where 4 is an observer. */
export function describeMembers(cluster: Cluster): string | undefined {
  const configuration = cluster.leader()?.process.actor?.tree().configuration;
  return configuration && formatMembers(configuration.members, configuration.observers ?? []);
}

export function formatMembers(
  members: readonly { readonly id: number }[],
  observers: readonly { readonly id: number }[],
): string {
  const formatIds = (servers: readonly { readonly id: number }[]) =>
    servers.map(({ id }) => id).join();
  return observers.length === 0
    ? formatIds(members)
    : `${formatIds(members)} ${formatIds(observers)}`;
}

/**
 * Repeats the request until the membership is as given, because elections and crashes may
 * intervene.
 */
export function reconfigureTo(
  cluster: Cluster,
  client: Client,
  members: readonly number[],
  observers: readonly number[] = [],
): void {
  const newMembers = allLines(members, observers);
  const text = formatMembers(
    members.map((id) => ({ id })),
    observers.map((id) => ({ id })),
  );
  let attempts = 0;
  cluster.until(
    `the members are ${text}`,
    () => {
      if (describeMembers(cluster) === text) return true;
      if (attempts++ % 100 === 0)
        requestReconfig(cluster, client, `r${cluster.world.nowMs}`, { newMembers });
      return false;
    },
    60_000,
  );
}

export function allLines(members: readonly number[], observers: readonly number[]): string {
  return [
    ...members.map((id) => serverLine(id)),
    ...observers.map((id) => serverLine(id, 'observer')),
  ].join();
}
