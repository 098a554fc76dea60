/**
 * Leader election: a wait queue like that of a lock, in which the first candidate leads.
 * Candidates' names consist only of the prefix and the sequence number, so that other clients can
 * find the leader. `watchLeader` observes the election without taking part.
 */
import type { Zxid } from '#protocol/core/ids.ts';
import type { CoordClient, ElectionOptions, Leader, LeaderWatch } from '../contract.ts';
import { Contender } from './contender.ts';
import type { ContenderFactory } from './lock.ts';
import { parseWaitQueue } from './wait-queue.ts';

export function createElection(
  { parent, prefix, acl, isFenced, inspectionId }: ElectionOptions,
  data: string | Uint8Array = '',
): ContenderFactory {
  return (deps, handlers) =>
    new Contender(
      deps,
      {
        parent,
        kind: prefix,
        kinds: [prefix],
        data,
        hasPlainNames: true,
        ...(acl !== undefined && { acl }),
        ...(isFenced !== undefined && { isFenced }),
        ...(inspectionId !== undefined && { inspectionId }),
        findBlocker: (queue, index) => queue[index - 1],
      },
      handlers,
    );
}

/**
 * Calls `handler` with the leader, and again whenever the leader or its data changes. It gets
 * undefined when there is no candidate. It is not called while the quorum is unreachable.
 */
export function watchLeader(
  client: CoordClient,
  options: Pick<ElectionOptions, 'parent' | 'prefix'>,
  handler: (leader: Leader | undefined) => void,
): LeaderWatch {
  let lowest: string | undefined;
  let following: { stop(): void } | undefined;
  let stopped = false;
  /** Whether the last report was that there is no leader. Undefined before the first report. */
  let reportedNone: boolean | undefined;

  const notify = (leader: Leader | undefined) => {
    const none = leader === undefined;
    if (stopped || (none && reportedNone === true)) return;
    reportedNone = none;
    handler(leader);
  };
  const follow = (name: string) => {
    const path = `${options.parent}/${name}`;
    return client.follow('get', path, (result) => {
      if (lowest !== name) return;
      if (result.ok && result.value.kind === 'get')
        notify({ path, data: result.value.data, czxid: result.value.stat.czxid as Zxid });
    });
  };
  const setLowest = (name: string | undefined) => {
    if (name === undefined) notify(undefined);
    if (name === lowest) return;
    following?.stop();
    lowest = name;
    following = name === undefined ? undefined : follow(name);
  };
  const parent = client.follow('children', options.parent, (result) => {
    if (result.ok && result.value.kind === 'children')
      setLowest(parseWaitQueue(result.value.children, [options.prefix])[0]?.name);
    else if (!result.ok && result.error.code === 'NO_NODE') setLowest(undefined);
  });
  return {
    stop: () => {
      stopped = true;
      parent.stop();
      following?.stop();
    },
  };
}
