/**
 * Validates the FrameworkInfo of SUBSCRIBE and UPDATE_FRAMEWORK: first with Mesos' rules and
 * messages, then with our schema.
 */

import type { Framework } from '#actors/master/model/framework.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { toValidationError } from '#protocol/core/validation.ts';
import {
  type FrameworkDescription,
  type FrameworkInfo,
  frameworkDescription,
  ROLES_MAX,
} from '#protocol/frameworks/framework-info.ts';
import type { Mesos } from '#protocol/mesos/messages.ts';
import { validateMesosId, validateMesosRoleName } from '#protocol/mesos/name-validation.ts';

type Description = Mesos<'scheduler.Call.Subscribe'>;

/** The range of 64 bits of nanoseconds. */
const DURATION_SECONDS_MAX = 2 ** 63 / 1e9;

/**
 * `principal` is the authenticated principal. Throws BAD_REQUEST with `prefix` before the message.
 */
export function readDescription(
  input: Description,
  principal: string | undefined,
  prefix = '',
): FrameworkDescription {
  const error = validateRoles(input.framework_info) ?? validateOtherFields(input);
  if (error !== undefined) throw new MesozooError('BAD_REQUEST', prefix + error);
  const { id, failover_timeout = 0, capabilities, ...rest } = input.framework_info;
  const framework_info = {
    ...rest,
    ...(principal !== undefined && { principal }),
    ...(id?.value && { id }),
    ...(capabilities && { capabilities: capabilities.map(({ type = 'UNKNOWN' }) => ({ type })) }),
    failover_timeout: Math.max(0, failover_timeout),
  };
  const internal = {
    ...input,
    framework_info,
    suppressed_roles: [...new Set(input.suppressed_roles)],
  };
  const parsed = frameworkDescription.safeParse(internal);
  if (parsed.success) return parsed.data;
  const isOfConstraints = parsed.error.issues[0]!.path[0] === 'offer_constraints';
  const before = isOfConstraints ? 'Offer constraints are not valid: ' : prefix;
  throw new MesozooError('BAD_REQUEST', before + toValidationError(parsed.error, internal).message);
}

/** Throws BAD_REQUEST. */
export function readUpdate(
  { info }: Framework,
  input: Description,
  principal: string | undefined,
): FrameworkDescription {
  const description = readDescription(input, principal, 'Supplied FrameworkInfo is not valid: ');
  const update = description.framework_info;
  const error =
    validatePrincipalUnchanged(info, update) ??
    validateUnchanged('user', info.user, update.user) ??
    validateUnchanged('checkpoint', info.checkpoint ?? false, update.checkpoint ?? false);
  if (error === undefined) return description;
  throw new MesozooError('BAD_REQUEST', `FrameworkInfo update is not valid: ${error}`);
}

export function validatePrincipalUnchanged(
  before: FrameworkInfo,
  now: FrameworkInfo,
): string | undefined {
  if (before.principal === now.principal) return undefined;
  return "Changing framework's principal is not allowed.";
}

export function formatPrincipalMismatch(authenticated: string, claimed: string): string {
  return `Authenticated principal '${authenticated}' does not match principal '${claimed}' set in \`FrameworkInfo\``;
}

function validateUnchanged<Value>(field: string, from: Value, to: Value): string | undefined {
  if (from === to) return undefined;
  return `Updating 'FrameworkInfo.${field}' is unsupported; attempted to update from '${from}' to '${to}'`;
}

function isMultiRole({ capabilities = [] }: Mesos<'FrameworkInfo'>): boolean {
  return capabilities.some(({ type }) => type === 'MULTI_ROLE');
}

function validateRoles(info: Mesos<'FrameworkInfo'>): string | undefined {
  const { role, roles = [] } = info;
  if (!isMultiRole(info)) {
    if (roles.length > 0)
      return "'FrameworkInfo.roles' must not be set when the framework is not MULTI_ROLE capable";
    const error = validateMesosRoleName(role ?? '*');
    return error && `'FrameworkInfo.role' is not a valid role: ${error}`;
  }
  if (role !== undefined)
    return "'FrameworkInfo.role' must not be set when the framework is MULTI_ROLE capable";
  const unseen = new Set(roles);
  const duplicates = new Set(roles.filter((name) => !unseen.delete(name)));
  if (duplicates.size > 0)
    return `'FrameworkInfo.roles' contains duplicate items: { ${[...duplicates].join(', ')} }`;
  if (roles.length > ROLES_MAX) return `'FrameworkInfo.roles' has more than ${ROLES_MAX} items`;
  const error = roles.map(validateMesosRoleName).find(Boolean);
  return error && `'FrameworkInfo.roles' contains invalid role: ${error}`;
}

function validateOtherFields({ framework_info: info, suppressed_roles = [] }: Description) {
  const { id, failover_timeout: seconds = 0, role = '*', roles = [] } = info;
  const idError = id?.value ? validateMesosId(id.value) : undefined;
  if (idError !== undefined) return idError;
  if (Math.abs(seconds) > DURATION_SECONDS_MAX)
    return `The framework failover_timeout (${Number(seconds.toPrecision(6)).toExponential()}) is invalid`;
  const frameworkRoles = isMultiRole(info) ? roles : [role];
  const foreign = suppressed_roles.find((name) => !frameworkRoles.includes(name));
  if (foreign === undefined) return undefined;
  return `Suppressed role '${foreign}' is not contained in the list of roles`;
}
