/**
 * Restricts the Docker features that a task may use, since the engine grants root access. Root and
 * the agent's own account could call the engine directly, and count as operators. Any other account
 * may mount only its own paths and those that operators have listed.
 */
import type { ImageSpec } from '#actors/ports/containers.ts';
import { isOperatorParameter } from '#protocol/tasks/spec/docker-parameters.ts';
import type { FoundMount } from '../launch/mounts.ts';

/** A directory tree that every account may mount. */
export interface ListedMount {
  readonly path: string;
  readonly readOnly: boolean;
}

export function isOperator(uid: number): boolean {
  return uid === 0 || uid === process.getuid?.();
}

/** Returns an error message if the account may not run this container; otherwise undefined. */
export function checkContainerPermissions(
  { privileged, parameters, engineVolumes, declared }: ImageSpec,
  mounts: readonly FoundMount[],
  uid: number,
  listed: readonly ListedMount[],
): string | undefined {
  if (isOperator(uid)) return undefined;
  const advice = "is for operators only: omit it, or run the task as the agent's own account";
  if (privileged) return `a privileged container ${advice}`;
  // Docker volumes have no owner, and their options can name any directory.
  if (engineVolumes.length > 0) return `a Docker volume ${advice}`;
  const parameter = parameters.find((one) => isOperatorParameter(one, declared?.user === 'image'));
  if (parameter !== undefined) return `the parameter ${parameter.key} ${advice}`;
  for (const { source, readOnly, owner } of mounts) {
    if (owner === undefined || owner === uid) continue;
    const above = listed.filter(({ path }) => `${source}/`.startsWith(path.replace(/\/*$/, '/')));
    if (above.length === 0)
      return `${source} may not be mounted: it does not belong to the task's account, and no operator has listed it (--container-mounts)`;
    if (!readOnly && above.every((one) => one.readOnly))
      return `${source} may only be mounted read-only: request a read-only mount`;
  }
  return undefined;
}
