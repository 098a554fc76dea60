/**
 * Joins the configured quorum members (from `/zookeeper/config`) with the status that each coord
 * reports.
 */
import type { OverviewReplies } from '../../../protocol/cluster/overview-api.ts';
import { sendRequest } from '../api/connection.ts';
import { type RequestState, usePolling } from '../api/use-request.ts';

type Quorum = OverviewReplies['quorum'];

export interface Member {
  readonly id: number;
  /** The published ZooKeeper client address, or empty. */
  readonly address: string;
  readonly isVoter: boolean;
  /** Undefined if the coord did not reply. */
  readonly status?: Quorum['coords'][number] | undefined;
}

export interface Members {
  readonly leader: Quorum['leader'];
  readonly members: readonly Member[];
  /** How many more voters can fail before the quorum is lost. */
  readonly failureTolerance: number;
}

export function useMembers(everyMs: number): RequestState<Members> {
  return usePolling('members', load, { everyMs });
}

async function load(): Promise<Members> {
  const [first, { data = '' }] = await Promise.all([
    sendRequest('cluster.quorum', {}),
    sendRequest('znode.get', { path: '/zookeeper/config', linearizable: false }),
  ]);
  const listed = [...String(data).matchAll(/^server\.(\d+)=([^;\n]*);?(.*)$/gm)];
  // Replies are collected only briefly, so request them again before reporting a coord as
  // unreachable.
  const again =
    first.coords.length < listed.length ? await sendRequest('cluster.quorum', {}) : first;
  const members = listed.map(([, id, peer, address]) => ({
    id: Number(id),
    address: address!,
    isVoter: !peer!.endsWith(':observer'),
    status: [...again.coords, ...first.coords].find((coord) => coord.id === Number(id)),
  }));
  const voters = members.filter(({ isVoter }) => isVoter);
  const failureTolerance =
    voters.filter(({ status }) => status).length - Math.floor(voters.length / 2) - 1;
  return { leader: again.leader, members, failureTolerance };
}

export function formatFailureTolerance({ failureTolerance }: Members): string {
  if (failureTolerance <= 0) return 'One more voter failure would lose the quorum.';
  return `Failure tolerance: ${failureTolerance}.`;
}
