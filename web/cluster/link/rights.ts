/** What the person may do, and whether any master leads: the leader is asked the one, and so tells the other. */
import { effect, signal } from '@preact/signals';
import type { Right, UserView } from '../../../protocol/auth/user-api.ts';
import { ask, clusterNowMs, isLive, linkEpoch, session } from './link.ts';
import { asRefusal } from './refusal.ts';
import { askAllAgain, repeat } from './use-asked.ts';

/** By the cluster's clock. Undefined while one leads. */
export const leaderlessSinceMs = signal<number | undefined>(undefined);

/** Undefined until a leader has said. */
export const knownRights = signal<UserView | undefined>(undefined);

const EVERY_MS = 1_500;
const PATIENCE_MS = 3_000;

/** Without a role: in some role. It only turns buttons off: the masters judge each request. */
export function may(right: Right, role?: string): boolean {
  const owner = session.value?.owner;
  const known = knownRights.value;
  if (owner === 'local') return true;
  if (known === undefined || known.name !== owner) return false;
  const holdsThere = (granted?: string) =>
    granted === undefined || role === undefined || `${role}/`.startsWith(`${granted}/`);
  return (
    known.isOperator ||
    known.grants.some((grant) => grant.right === right && holdsThere(grant.role))
  );
}

/** For the `denied` of an Action. */
export const onlyOperators = () => (may('operate') ? undefined : 'Only operators');

export function followLeader(): void {
  effect(() => {
    linkEpoch.value;
    return isLive.value ? repeat(look, EVERY_MS) : undefined;
  });
}

async function look(): Promise<void> {
  const askedAtMs = clusterNowMs();
  try {
    const me = await ask<UserView>('user.get', {}, { timeoutMs: PATIENCE_MS });
    if (JSON.stringify(me) !== JSON.stringify(knownRights.peek())) knownRights.value = me;
    if (leaderlessSinceMs.peek() !== undefined) askAllAgain();
    leaderlessSinceMs.value = undefined;
  } catch (error) {
    const { isPassing, code } = asRefusal(error);
    if (isPassing && code !== 'CONNECTION_LOST') leaderlessSinceMs.value ??= askedAtMs;
  }
}
