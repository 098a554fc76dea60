/** What a framework says of itself in SUBSCRIBE and UPDATE_FRAMEWORK: by Mesos' rules and in its words first, then by ours. */
import { MesozooError } from '../../../../../protocol/core/errors.ts';
import { problemOf } from '../../../../../protocol/core/problem.ts';
import {
  type FrameworkDescription,
  type FrameworkInfo,
  frameworkDescription,
  ROLES_MAX,
} from '../../../../../protocol/frameworks/framework-info.ts';
import type { Mesos } from '../../../../../protocol/mesos/messages.ts';
import { idProblem, roleNameProblem } from '../../../../../protocol/mesos/name-problems.ts';
import type { Framework } from '../../../frameworks/framework.ts';

type Description = Mesos<'scheduler.Call.Subscribe'>;

/** What 64 bits of nanoseconds hold. */
const DURATION_SECONDS_MAX = 2 ** 63 / 1e9;

/** `principal`: whose password came with it. Throws BAD_REQUEST, with `prefix` before its message. */
export function readDescription(
  given: Description,
  principal: string | undefined,
  prefix = '',
): FrameworkDescription {
  const problem = rolesProblem(given.framework_info) ?? otherProblem(given);
  if (problem !== undefined) throw new MesozooError('BAD_REQUEST', prefix + problem);
  const { id, failover_timeout = 0, capabilities, ...rest } = given.framework_info;
  const framework_info = {
    ...rest,
    ...(principal !== undefined && { principal }),
    ...(id?.value && { id }),
    ...(capabilities && { capabilities: capabilities.map(({ type = 'UNKNOWN' }) => ({ type })) }),
    failover_timeout: Math.max(0, failover_timeout),
  };
  const ours = { ...given, framework_info, suppressed_roles: [...new Set(given.suppressed_roles)] };
  const parsed = frameworkDescription.safeParse(ours);
  if (parsed.success) return parsed.data;
  const isOfConstraints = parsed.error.issues[0]!.path[0] === 'offer_constraints';
  const before = isOfConstraints ? 'Offer constraints are not valid: ' : prefix;
  throw new MesozooError('BAD_REQUEST', before + problemOf(parsed.error, ours).message);
}

/** Throws BAD_REQUEST. */
export function readUpdate(
  { info }: Framework,
  given: Description,
  principal: string | undefined,
): FrameworkDescription {
  const description = readDescription(given, principal, 'Supplied FrameworkInfo is not valid: ');
  const update = description.framework_info;
  const problem =
    principalProblem(info, update) ??
    changeProblem('user', info.user, update.user) ??
    changeProblem('checkpoint', info.checkpoint ?? false, update.checkpoint ?? false);
  if (problem === undefined) return description;
  throw new MesozooError('BAD_REQUEST', `FrameworkInfo update is not valid: ${problem}`);
}

export function principalProblem(before: FrameworkInfo, now: FrameworkInfo): string | undefined {
  if (before.principal === now.principal) return undefined;
  return "Changing framework's principal is not allowed.";
}

export function otherPrincipal(proved: string, claimed: string): string {
  return `Authenticated principal '${proved}' does not match principal '${claimed}' set in \`FrameworkInfo\``;
}

function changeProblem<Value>(field: string, from: Value, to: Value): string | undefined {
  if (from === to) return undefined;
  return `Updating 'FrameworkInfo.${field}' is unsupported; attempted to update from '${from}' to '${to}'`;
}

function isMultiRole({ capabilities = [] }: Mesos<'FrameworkInfo'>): boolean {
  return capabilities.some(({ type }) => type === 'MULTI_ROLE');
}

function rolesProblem(info: Mesos<'FrameworkInfo'>): string | undefined {
  const { role, roles = [] } = info;
  if (!isMultiRole(info)) {
    if (roles.length > 0)
      return "'FrameworkInfo.roles' must not be set when the framework is not MULTI_ROLE capable";
    const problem = roleNameProblem(role ?? '*');
    return problem && `'FrameworkInfo.role' is not a valid role: ${problem}`;
  }
  if (role !== undefined)
    return "'FrameworkInfo.role' must not be set when the framework is MULTI_ROLE capable";
  const unseen = new Set(roles);
  const twice = new Set(roles.filter((name) => !unseen.delete(name)));
  if (twice.size > 0)
    return `'FrameworkInfo.roles' contains duplicate items: { ${[...twice].join(', ')} }`;
  if (roles.length > ROLES_MAX) return `'FrameworkInfo.roles' has more than ${ROLES_MAX} items`;
  const problem = roles.map(roleNameProblem).find(Boolean);
  return problem && `'FrameworkInfo.roles' contains invalid role: ${problem}`;
}

function otherProblem({ framework_info: info, suppressed_roles = [] }: Description) {
  const { id, failover_timeout: seconds = 0, role = '*', roles = [] } = info;
  const ofId = id?.value ? idProblem(id.value) : undefined;
  if (ofId !== undefined) return ofId;
  if (Math.abs(seconds) > DURATION_SECONDS_MAX)
    return `The framework failover_timeout (${Number(seconds.toPrecision(6)).toExponential()}) is invalid`;
  const own = isMultiRole(info) ? roles : [role];
  const foreign = suppressed_roles.find((name) => !own.includes(name));
  if (foreign === undefined) return undefined;
  return `Suppressed role '${foreign}' is not contained in the list of roles`;
}
