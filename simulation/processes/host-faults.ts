/** What a simulated host lacks for a while: its homes, its name service, or room for sandboxes. */
import type { Obstacle, Prerequisite } from '#protocol/agents/prerequisites.ts';

/** The only directory on a network mount, and the only account from the name service. */
export const HOME = '/home/user';
export const NETWORK_ACCOUNT = 'user';
/** In the message of every such fault, by which the checkers know it in a task's history. */
export const HOST_FAULT = 'is broken until';

export interface HostFault {
  readonly kind: 'directory' | 'account' | 'disk';
  readonly message: string;
  /** Set if calls hang instead of failing. A probe then gives up after this time. */
  readonly probeTimeoutMs: number | undefined;
  isActive(): boolean;
}

export function findObstacle(
  fault: HostFault | undefined,
  prerequisites: readonly Prerequisite[] = [],
): Obstacle | undefined {
  if (!fault?.isActive()) return undefined;
  const { kind, message, probeTimeoutMs } = fault;
  if (kind === 'account' && prerequisites.some(({ account }) => account === NETWORK_ACCOUNT))
    return { kind, message, isMissing: probeTimeoutMs === undefined };
  if (kind === 'directory' && prerequisites.some(({ path }) => path === HOME))
    return { kind, message, path: HOME };
  return undefined;
}
