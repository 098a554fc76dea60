/**
 * Leader election: a line as that of a lock, whose first leads. The data of the candidates are what `watchLeader` tells
 * (leader-watch.ts), and their names are what the prefix and the counter make, so that others find the leader too.
 */
import type { ElectionOptions } from '../contract.ts';
import { Contender } from './contender.ts';
import type { Claim } from './lock.ts';

export function candidateAt(
  { parent, prefix, acl, isFenced }: ElectionOptions,
  data: string | Uint8Array = '',
): Claim {
  return (parts, handlers) =>
    new Contender(
      parts,
      {
        parent,
        kind: prefix,
        kinds: [prefix],
        data,
        hasPlainNames: true,
        ...(acl !== undefined && { acl }),
        ...(isFenced !== undefined && { isFenced }),
        obstacle: (line, index) => line[index - 1],
      },
      handlers,
    );
}
