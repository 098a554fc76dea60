/**
 * The attributes in which an agent describes its container engine (docs/design/agents.md#engines).
 */

/** The engine's kind, such as `docker`, `podman` or `rootless-podman`. */
export const ENGINE_ATTRIBUTE = 'docker.engine';
export const ROOTLESS_DOCKER = 'rootless-docker';
export const ENGINE_VERSION_ATTRIBUTE = 'docker.version';
/** `no` if the engine runs only tasks, and otherwise absent. */
export const ENGINE_SERVICES_ATTRIBUTE = 'docker.services';
export const PODMAN_GAPS =
  "Podman's Docker API fills no volume, mounts no secret and omits an image's HEALTHCHECK";

const LIMIT_LABELS = { mem: 'memory', cpus: 'cpu', processes: 'process' } as const;
export type LimitName = keyof typeof LIMIT_LABELS;
export const LIMIT_NAMES = Object.keys(LIMIT_LABELS) as LimitName[];

/** The attribute is `no` if the engine cannot enforce the limit, and otherwise absent. */
export function getEngineLimitAttribute(name: LimitName): string {
  return `docker.limits.${name}`;
}

type Amounts = { readonly [name in LimitName]?: number | string | undefined };

export function listAskedLimits({ resources, limits }: { resources?: Amounts; limits?: Amounts }) {
  const amounts = { ...limits, mem: limits?.mem ?? resources?.mem };
  return LIMIT_NAMES.filter((name) => amounts[name] && amounts[name] !== 'Infinity');
}

/** Formats as `memory or cpu`. */
export function formatLimitNames(names: readonly LimitName[]): string {
  return names.map((name) => LIMIT_LABELS[name]).join(' or ');
}
