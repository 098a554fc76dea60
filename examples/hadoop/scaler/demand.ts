/** Works out how many NodeManagers YARN's applications need, and which ones cannot go on. Pure. */

/** An application that has been accepted and has not ended. */
export interface Application {
  readonly id: string;
  /** Its containers, including that of the ApplicationMaster. */
  readonly containers: number;
  readonly allocatedMiB: number;
  /** The size of the ApplicationMaster, whether it runs or waits. */
  readonly masterMiB: number;
  /** The containers that it has requested and not got yet. */
  readonly pending: readonly { readonly sizeMiB: number; readonly count: number }[];
}

/** `maximum-am-resource-percent` of conf/capacity-scheduler.xml. */
export const MASTERS_SHARE = 0.5;

/**
 * Returns how many of the nodes, counted from the first, the pending containers need. `freeMiB` has
 * the free memory of each. A sum would not do: three containers of 1280 MiB need three nodes of 2048.
 */
export function countNeededNodes(
  applications: readonly Application[],
  freeMiB: readonly number[],
  nodeMiB: number,
): number {
  const leftMiB = [...freeMiB];
  const requests = applications.flatMap(({ pending }) => pending);
  for (let { sizeMiB, count } of requests.toSorted((a, b) => b.sizeMiB - a.sizeMiB))
    for (const [node, left] of leftMiB.entries()) {
      const placed = Math.min(count, Math.floor(left / sizeMiB));
      leftMiB[node] = left - placed * sizeMiB;
      count -= placed;
    }
  const forContainers = leftMiB.findLastIndex((left, node) => left < freeMiB[node]!) + 1;
  const forMasters = countNodesForMasters(applications, nodeMiB);
  return Math.max(forContainers, Math.min(forMasters, freeMiB.length));
}

/** YARN starts an ApplicationMaster only if all stay within their share, or if it is the only one. */
function countNodesForMasters(applications: readonly Application[], nodeMiB: number): number {
  if (applications.length < 2 || applications.every(({ containers }) => containers > 0)) return 0;
  const mastersMiB = applications.reduce((sum, { masterMiB }) => sum + masterMiB, 0);
  return Math.ceil(mastersMiB / (nodeMiB * MASTERS_SHARE));
}

/**
 * Returns the applications that have to fail if no further node comes, because the end of another
 * would not help them. `applications` are in the order of submission, and `freeMiB` has the free
 * memory of each registered node.
 */
export function listBlocked(
  applications: readonly Application[],
  freeMiB: readonly number[],
  nodeMiB: number,
): Application[] {
  const needsMore = ({ pending }: Application, mostMiB: number) =>
    pending.length > 0 && pending.every(({ sizeMiB }) => sizeMiB > mostMiB);
  const waiting = applications.filter(
    (one) => one.containers <= 1 && needsMore(one, Math.max(0, ...freeMiB)),
  );
  if (freeMiB.length === 0) return waiting;
  const tooLarge = waiting.filter((one) => needsMore(one, nodeMiB - one.allocatedMiB));
  if (freeMiB.length === 1 && tooLarge.length > 0) return tooLarge;
  // If the ApplicationMasters wait for each other's memory, the newest gives way.
  const started = applications.filter(({ containers }) => containers > 0);
  return started.every((one) => waiting.includes(one)) ? started.slice(-1) : [];
}
