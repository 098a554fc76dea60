/** What the framework of a user may do (docs/decisions/0046). */
import { MesozooError } from '../../../../protocol/core/errors.ts';
import { type FrameworkInfo, rolesOf } from '../../../../protocol/frameworks/framework-info.ts';
import type { Reservation } from '../../../../protocol/resources/entries.ts';
import { type Caller, demand, demandToManage } from '../../../shared/auth/caller.ts';
import type { Framework } from '../framework.ts';

/** Not even an operator speaks for another's: it would run his commands under that one's account. Throws NOT_ALLOWED. */
export function checkOwner(caller: Caller, { id, owner }: Framework): void {
  if (caller.name === owner) return;
  throw new MesozooError(
    'NOT_ALLOWED',
    `the framework ${id} belongs to ${owner}: subscribe without an id to get one of your own`,
  );
}

/** Throws NOT_ALLOWED. */
export function checkDescription(caller: Caller, info: FrameworkInfo): void {
  for (const role of rolesOf(info)) demand(caller, 'submit', role);
}

/** Who manages all its roles may end it. Throws NOT_ALLOWED. */
export function checkTeardown(caller: Caller, { id, owner, roles }: Framework): void {
  if (caller.name !== owner && roles.length === 0) demand(caller, 'manage');
  for (const role of roles) demandToManage(caller, owner, role, `the framework ${id}`);
}

/** In words; undefined while its owner may submit wherever it takes offers or waits. */
export function lostRight(
  owner: Caller,
  { roles, requests, offers }: Framework,
): string | undefined {
  if (owner.may('submit')) return undefined;
  const all = [...roles, ...[...requests.values(), ...offers].map(({ role }) => role)];
  const role = all.find((one) => !owner.may('submit', one));
  return role && `${owner.name} may not submit in the role "${role}" any more`;
}

/**
 * Why he may not make or undo it, in words. What is reserved for a role is offered to those below it too. `volumeOwner`:
 * of one that is there.
 */
export function reservingProblem(
  owner: Caller,
  { role, principal = owner.name }: Reservation,
  isUndone: boolean,
  volumeOwner = owner.name,
): string | undefined {
  if (owner.may('manage', role)) return undefined;
  if (!owner.may('submit', role)) return `${owner.name} may not submit in the role "${role}"`;
  if (volumeOwner !== owner.name) return `the volume belongs to ${volumeOwner}`;
  return isUndone && principal !== owner.name ? `${principal} has reserved this` : undefined;
}
