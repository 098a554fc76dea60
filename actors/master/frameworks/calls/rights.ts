/** What the framework of a user may do (docs/decisions/0046). */
import { MesozooError } from '../../../../protocol/core/errors.ts';
import { type FrameworkInfo, rolesOf } from '../../../../protocol/frameworks/framework-info.ts';
import type { Reservation } from '../../../../protocol/resources/entries.ts';
import { type Asker, demand, demandToManage } from '../../../shared/auth/asker.ts';
import type { Framework } from '../framework.ts';

/** Not even an operator speaks for another's: it would run his commands under that one's account. Throws NOT_ALLOWED. */
export function checkOwner(asker: Asker, { id, owner }: Framework): void {
  if (asker.name === owner) return;
  throw new MesozooError(
    'NOT_ALLOWED',
    `the framework ${id} belongs to ${owner}: subscribe without an id to get one of your own`,
  );
}

/** Throws NOT_ALLOWED. */
export function checkDescription(asker: Asker, info: FrameworkInfo): void {
  for (const role of rolesOf(info)) demand(asker, 'submit', role);
}

/** Who manages all its roles may end it. Throws NOT_ALLOWED. */
export function checkTeardown(asker: Asker, { id, owner, roles }: Framework): void {
  if (asker.name !== owner && roles.length === 0) demand(asker, 'manage');
  for (const role of roles) demandToManage(asker, owner, role, `the framework ${id}`);
}

/** In words; undefined while its owner may submit wherever it takes offers or waits. */
export function lostRight(
  owner: Asker,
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
  owner: Asker,
  { role, principal = owner.name }: Reservation,
  isUndone: boolean,
  volumeOwner = owner.name,
): string | undefined {
  if (owner.may('manage', role)) return undefined;
  if (!owner.may('submit', role)) return `${owner.name} may not submit in the role "${role}"`;
  if (volumeOwner !== owner.name) return `the volume belongs to ${volumeOwner}`;
  return isUndone && principal !== owner.name ? `${principal} has reserved this` : undefined;
}
