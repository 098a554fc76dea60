/**
 * Polls the leading master for the user's permissions. A failed poll also shows that the cluster
 * has no leader.
 */
import { computed, effect, signal } from '@preact/signals';
import type { Permission, UserView } from '../../../protocol/auth/user-api.ts';
import { asApiError } from './api-error.ts';
import { clusterNowMs, connectionEpoch, isLive, sendRequest, session } from './connection.ts';
import { refreshAll, repeat } from './use-request.ts';

/** By the cluster's clock. Undefined while there is a leader. */
export const leaderlessSinceMs = signal<number | undefined>(undefined);

/** Undefined until a leader has replied. */
export const currentUser = signal<UserView | undefined>(undefined);

const POLL_INTERVAL_MS = 1_500;
const TIMEOUT_MS = 3_000;

/**
 * Checks a permission in `role`, or in any role if omitted. It only disables buttons: the masters
 * authorize each request.
 */
export function hasPermission(permission: Permission, role?: string): boolean {
  const owner = session.value?.owner;
  const user = currentUser.value;
  if (owner === 'local') return true;
  if (user === undefined || user.name !== owner) return false;
  const coversRole = (granted?: string) =>
    granted === undefined || role === undefined || `${role}/`.startsWith(`${granted}/`);
  return (
    user.isOperator ||
    user.grants.some((grant) => grant.right === permission && coversRole(grant.role))
  );
}

const userName = computed(() => session.value?.owner);

/** Calls `forget` when the user logs out or another logs in. For state that outlives its view. */
export function onUserChange(forget: () => void): void {
  userName.subscribe(forget);
}

/** Returns the `denied` property of an Action that requires operator permission. */
export const denyUnlessOperator = () => (hasPermission('operate') ? undefined : 'Operators only');

export function pollLeader(): void {
  effect(() => {
    connectionEpoch.value;
    return isLive.value ? repeat(pollUser, POLL_INTERVAL_MS) : undefined;
  });
}

async function pollUser(): Promise<void> {
  const sentAtMs = clusterNowMs();
  try {
    const me = await sendRequest('user.get', {}, { timeoutMs: TIMEOUT_MS });
    if (JSON.stringify(me) !== JSON.stringify(currentUser.peek())) currentUser.value = me;
    if (leaderlessSinceMs.peek() !== undefined) refreshAll();
    leaderlessSinceMs.value = undefined;
  } catch (error) {
    const { isTransient, code } = asApiError(error);
    if (isTransient && code !== 'CONNECTION_LOST') leaderlessSinceMs.value ??= sentAtMs;
  }
}
