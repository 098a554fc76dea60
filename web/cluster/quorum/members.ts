/** Who the coords are meant to be, from the tree, beside what those that answer say of themselves. */
import type { OverviewReplies } from '../../../protocol/cluster/overview-api.ts';
import { ask } from '../link/link.ts';
import { type Asked, useLoaded } from '../link/use-asked.ts';

type Quorum = OverviewReplies['quorum'];

export interface Member {
  readonly id: number;
  /** For clients of ZooKeeper. */
  readonly address: string;
  readonly votes: boolean;
  /** Missing where it has not answered. */
  readonly said?: Quorum['coords'][number] | undefined;
}

export interface Members {
  readonly leader: Quorum['leader'];
  readonly members: readonly Member[];
  /** How many more that vote may fail before nothing can be decided. */
  readonly spare: number;
}

export function useMembers(everyMs: number): Asked<Members> {
  return useLoaded('members', load, { everyMs });
}

async function load(): Promise<Members> {
  const [first, { data = '' }] = await Promise.all([
    ask<Quorum>('cluster.quorum'),
    ask<{ data?: string }>('znode.get', { path: '/zookeeper/config', linearizable: false }),
  ]);
  const listed = [...data.matchAll(/^server\.(\d+)=([^;\n]*);?(.*)$/gm)];
  // Answers are gathered for a moment only: one that was late once is not called silent.
  const again = first.coords.length < listed.length ? await ask<Quorum>('cluster.quorum') : first;
  const members = listed.map(([, id, peer, address]) => ({
    id: Number(id),
    address: address!,
    votes: !peer!.endsWith(':observer'),
    said: [...again.coords, ...first.coords].find((coord) => coord.id === Number(id)),
  }));
  const voters = members.filter(({ votes }) => votes);
  const spare = voters.filter(({ said }) => said).length - Math.floor(voters.length / 2) - 1;
  return { leader: again.leader, members, spare };
}

export function spareWords({ spare }: Members): string {
  if (spare <= 0) return 'If one more that votes fails, nothing can be decided.';
  return `${spare} more may fail, and the cluster goes on.`;
}
