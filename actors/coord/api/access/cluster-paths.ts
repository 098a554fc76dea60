/**
 * What clients may not do to the paths that the cluster writes, beyond what ACLs forbid. An ACL
 * cannot reserve a name that does not exist yet, and does not protect its own znode from deletion.
 */
import type { ZnodeState } from '#actors/coord/znodes/model/contract.ts';
import { QUOTA_ROOT } from '#actors/coord/znodes/store/quota-paths.ts';
import { CONFIG_ROOT, SERVICES_PATH, TRAEFIK_ROOT } from '#protocol/services/instance-znode.ts';
import type { ZnodeOperation } from '#protocol/znodes/operations.ts';
import { treePaths } from '#protocol/znodes/paths.ts';
import { isSystemPath, isWithin } from './system-paths.ts';

export interface PathContext {
  readonly state: ZnodeState;
  /** The system's id in ACLs, which marks a znode as the cluster's own. */
  readonly systemId: string;
  readonly isOperator: boolean;
}

/** Every write of a client is checked, and one match is cheaper than the comparisons below. */
const MAY_BE_RESERVED = new RegExp(
  `^(?:${[treePaths.root, treePaths.masters, QUOTA_ROOT, TRAEFIK_ROOT, SERVICES_PATH, CONFIG_ROOT].join('|')})`,
);

/** Returns why the operation is refused, or undefined if the ACLs decide. */
export function findPathViolation(
  operation: ZnodeOperation,
  context: PathContext,
): string | undefined {
  const { state, systemId, isOperator } = context;
  const { kind, path } = operation;
  if (kind === 'check') return undefined;
  if (kind === 'create' || kind === 'setAcl')
    for (let at = 0; at < operation.acl.length; at++)
      if (operation.acl[at]!.id === systemId)
        return "only the cluster may name the system's identity in an ACL";
  if (!MAY_BE_RESERVED.test(path)) return undefined;
  // Recipes create the parents that they need, and expect NODE_EXISTS. These two are never deleted.
  const isTop = path === treePaths.root || path === treePaths.masters;
  if (isTop && kind === 'create' && !operation.sequential && state.exists(path)) return undefined;
  // Operators too: a master relies on being the only writer, and a slip could delete every task.
  if (isSystemPath(path, 'write'))
    return 'only the cluster writes here; a repair by hand needs the system secret, as "--auth system:SECRET"';
  if (isOperator) return undefined;

  // A quota there would refuse nothing, but each write of a master would have to parse its znodes.
  if (
    isWithin(path, QUOTA_ROOT) &&
    kind !== 'delete' &&
    isSystemPath(path.slice(QUOTA_ROOT.length), 'write')
  )
    return "the cluster's own znodes cannot have a quota";
  // An operator, or imported data, can leave `/traefik` to clients until a service has a route.
  if (isWithin(path, TRAEFIK_ROOT))
    return !state.exists(TRAEFIK_ROOT) || state.isOwnedBy(TRAEFIK_ROOT, systemId)
      ? `${TRAEFIK_ROOT} is reserved for the routes of the cluster's services: ask an operator, or give Traefik another rootKey`
      : undefined;
  if (!isWithin(path, SERVICES_PATH) && !isWithin(path, CONFIG_ROOT)) return undefined;
  if (kind === 'delete' && state.isOwnedBy(path, systemId))
    return 'the cluster publishes this znode: remove its service or configuration key instead';
  if (kind !== 'create') return undefined;
  const [, , name, child] = path.split('/');
  if (name === undefined && operation.ephemeral)
    return 'the cluster publishes below this znode, so it cannot be ephemeral';
  if (
    child !== undefined &&
    isWithin(path, SERVICES_PATH) &&
    state.exists(`${treePaths.services}/${name}`)
  )
    return `the cluster runs the service ${name}, and only it registers instances: use another name`;
  return undefined;
}
