/**
 * Two users' files may have one name by chance, such as that of a directory. The master lets an
 * operator change any application, so a file must not reach another user's unless that is meant.
 */
import { MesozooError } from '#protocol/core/errors.ts';
import type { Context } from '../core/context.ts';
import { send } from './requests.ts';

export interface OwnerOptions {
  /** Default: the caller. */
  readonly owner?: string | undefined;
}

/** Throws NOT_ALLOWED if the application has another owner. A new one would be the caller's. */
export async function requireApplicationOwner(
  context: Context,
  application: string | undefined,
  { owner: intended }: OwnerOptions,
): Promise<void> {
  if (application === undefined) {
    if (intended === undefined) return;
    throw new MesozooError('BAD_ARGUMENT', '--owner is only for a named application: omit it');
  }
  const { services } = await send(context, 'service.list', {});
  const { name: caller } = await send(context, 'user.get', {});
  const owner = services.find((one) => one.application === application)?.owner;
  if ((owner ?? caller) === (intended ?? caller)) return;
  throw new MesozooError(
    'NOT_ALLOWED',
    owner === undefined
      ? `${intended} has no application ${application}: omit --owner to use your own`
      : `the application ${application} belongs to ${owner}: choose another name, or as an operator who means that one, add --owner ${owner}`,
  );
}
