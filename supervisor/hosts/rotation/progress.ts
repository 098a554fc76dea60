/**
 * The progress of a rotation in the host registry, with a pure function for every change.
 *
 * The phases are installing, switching and retiring: all hosts accept the new secret, use it, and
 * refuse the old one. An agent-only host that misses a phase is stale until it has caught up.
 */
import { initialTransition, transition } from 'xstate';
import { type RotationEvent, rotationMachine } from '#machines/supervisor/rotation.ts';
import type { RotationView } from '#protocol/cluster/host-api.ts';
import { assert } from '#protocol/core/errors.ts';
import {
  getRotationStep,
  type Host,
  type HostRegistry,
  type Rotation,
  removeHost,
} from '../model/registry.ts';

/** Stands for the only host of a cluster that has never issued an invitation. */
export const STANDALONE = { id: '', name: 'this host', isTrusted: true } as const;

function getNextSnapshot(rotation: Rotation | undefined, event: RotationEvent) {
  if (rotation === undefined || rotation.phase === 'complete') {
    assert(event.type !== 'ALL_APPLIED', 'no rotation is under way');
    const { type: _, ...input } = event;
    return initialTransition(rotationMachine, input)[0];
  }
  const { phase: value, context } = rotation;
  return transition(rotationMachine, rotationMachine.resolveState({ value, context }), event)[0];
}

/** Starts a rotation if none is under way. */
export function sendRotationEvent(registry: HostRegistry, event: RotationEvent): HostRegistry {
  const before = registry.rotation;
  const { value: phase, context } = getNextSnapshot(before, event);
  const { stale = [], lockedOut = [] } = before ?? {};
  // A host that is stale when the others begin to use the new secret lacks it, and is locked out.
  const beginsSwitch = phase === 'switching' && before?.phase === 'installing';
  const isNew = context.id !== before?.context.id;
  const applied = isNew || phase !== before.phase ? [] : before.applied;
  // Whoever has the old secrets may have a join token too, which would yield the new ones. They can
  // get another one until the last host refuses the old secrets.
  const revokesTokens = isNew || phase === 'complete';
  return {
    ...registry,
    rotation: { phase, context, applied, stale, lockedOut: beginsSwitch ? stale : lockedOut },
    invitations: registry.invitations.filter(({ isUsed }) => isUsed || !revokesTokens),
  };
}

/** Whether a rotation has completed between two readings of the registry. */
export function hasRotatedSince(before: HostRegistry, { rotation }: HostRegistry): boolean {
  if (rotation?.phase !== 'complete') return false;
  return getRotationStep(rotation) !== (before.rotation && getRotationStep(before.rotation));
}

/** Removes a host. If it had the secrets, the same write starts their rotation under `rotationId`. */
export function removeHostAndRotate(
  registry: HostRegistry,
  id: string,
  rotationId: string,
): HostRegistry {
  const host = registry.hosts.find((each) => each.id === id);
  const rest = removeHost(registry, id);
  const { rotation } = registry;
  // Several supervisors decommission a host at once, so another may have removed it already.
  if (!host?.isTrusted) return rest;
  if (!host.leaving?.keepsSecrets)
    return sendRotationEvent(rest, { type: 'SECRETS_EXPOSED', id: rotationId });
  if (rotation?.phase !== 'installing') return rest;
  // The host leaves without a rotation of its own, but during the first phase of another. It may
  // have generated that one's secret, which not all hosts have fetched yet. So the phase starts
  // over under a new id, with a new secret.
  const context = { ...rotation.context, id: rotationId };
  return { ...rest, rotation: { ...rotation, context, applied: [] } };
}

/** Returns the hosts that have yet to apply the current phase. */
export function listPendingHosts({ hosts, rotation }: HostRegistry): (Host | typeof STANDALONE)[] {
  if (rotation === undefined || rotation.phase === 'complete') return [];
  const applied = new Set(rotation.applied);
  return (hosts.length > 0 ? hosts : [STANDALONE]).filter(({ id }) => !applied.has(id));
}

/**
 * Records that `hostIds` have applied `step`, and ends the phase if only agent-only hosts in
 * `awayIds` have not. Those become stale.
 */
export function recordProgress(
  registry: HostRegistry,
  step: string,
  hostIds: readonly string[],
  awayIds: readonly string[] = [],
): HostRegistry {
  const before = registry.rotation;
  // The report is late: the rotation has moved on since the caller read the registry.
  if (before === undefined || getRotationStep(before) !== step) return registry;
  const rotation = {
    ...before,
    applied: [...new Set([...before.applied, ...hostIds])],
    lockedOut: before.lockedOut.filter((id) => !hostIds.includes(id)),
    stale: before.stale.filter((id) => !hostIds.includes(id)),
  };
  const recorded = { ...registry, rotation };
  const pending = listPendingHosts(recorded);
  if (
    rotation.phase === 'complete' ||
    pending.some(({ id, isTrusted }) => isTrusted || !awayIds.includes(id))
  )
    return recorded;
  const stale = pending.map(({ id }) => id);
  return sendRotationEvent(
    { ...registry, rotation: { ...rotation, stale } },
    { type: 'ALL_APPLIED' },
  );
}

export function buildRotationView(registry: HostRegistry, rotation: Rotation): RotationView {
  const isStale = ({ id }: { id: string }) => rotation.stale.includes(id);
  const waitingFor = listPendingHosts(registry).filter((host) => !isStale(host));
  return {
    phase: rotation.context.isHeld && waitingFor.length === 0 ? 'prepared' : rotation.phase,
    waitingFor: waitingFor.map(({ name }) => name),
    stale: registry.hosts.filter(isStale).map(({ name }) => name),
  };
}
