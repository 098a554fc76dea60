/**
 * Who may have what of Docker's engine, which would give anything. The accounts that could ask it themselves, root and the
 * agent's own, are the operators here. Any other mounts what is its own and what operators have listed.
 */
import type { ImageSpec } from '../../../../actors/ports/containers.ts';
import type { ParameterKey } from '../../../../protocol/tasks/spec/docker-parameters.ts';
import type { FoundMount } from '../mounts.ts';

/** These give nothing beyond what is booked, and nothing of others. What `volume` names is judged as any mount. */
const FOR_ALL: readonly ParameterKey[] = [
  ...(['entrypoint', 'workdir', 'env', 'label', 'init', 'read-only', 'cap-drop'] as const),
  ...(['hostname', 'add-host', 'dns', 'dns-search', 'dns-option'] as const),
  ...(['net-alias', 'network-alias', 'volume', 'shm-size', 'cpus'] as const),
];

/** A directory that every account may mount, with all below it. */
export interface ListedMount {
  readonly path: string;
  readonly readOnly: boolean;
}

export function isOperator(uid: number): boolean {
  return uid === 0 || uid === process.getuid?.();
}

/** Why the account may not have it, and what to do; undefined where it may. */
export function refusalOf(
  { privileged, parameters, engineVolumes }: ImageSpec,
  mounts: readonly FoundMount[],
  uid: number,
  listed: readonly ListedMount[],
): string | undefined {
  if (isOperator(uid)) return undefined;
  const advice = "is for operators: leave it out, or run it as the agent's own account";
  if (privileged) return `a privileged container ${advice}`;
  // They have no owner, and their options can name any directory.
  if (engineVolumes.length > 0) return `a volume of Docker ${advice}`;
  const parameter = parameters.find(({ key, value }) =>
    key === 'volume-driver' ? !/^(local)?$/.test(value) : !FOR_ALL.includes(key),
  );
  if (parameter !== undefined) return `the parameter ${parameter.key} ${advice}`;
  for (const { source, readOnly, owner } of mounts) {
    if (owner === undefined || owner === uid) continue;
    const above = listed.filter(({ path }) => `${source}/`.startsWith(path.replace(/\/*$/, '/')));
    if (above.length === 0)
      return `${source} may not be mounted: it does not belong to the task's account, and no operator has listed it (--container-mounts)`;
    if (!readOnly && above.every((one) => one.readOnly))
      return `${source} may be mounted for reading only: ask for that`;
  }
  return undefined;
}
