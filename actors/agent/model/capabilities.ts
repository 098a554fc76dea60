/**
 * The capabilities that an agent has detected on its host. It logs them at startup and publishes
 * them as attributes.
 */
import { MesozooError } from '#protocol/core/errors.ts';

export interface Capability {
  /** The attribute name, for example `limits.mem` or `docker`. */
  readonly name: string;
  /** The attribute value, such as a version. Defaults to `yes`; a missing capability has `no`. */
  readonly value?: string | undefined;
  /** Why the capability is missing, and the remedy. */
  readonly missing?: string | undefined;
  /** Under `--isolation required` the agent does not start without it. */
  readonly isRequired?: boolean;
}

export function toAttributes(capabilities: readonly Capability[]): Record<string, string> {
  return Object.fromEntries(
    capabilities.map(({ name, value = 'yes', missing }) => [name, missing ? 'no' : value]),
  );
}

/** Formats as `has: cgroups v1, limits.mem; lacks: docker (no engine answers)`. */
export function formatCapabilities(capabilities: readonly Capability[]): string {
  const present = capabilities
    .filter(({ missing }) => !missing)
    .map(({ name, value }) => (value === undefined ? name : `${name} ${value}`));
  return `has: ${present.join(', ') || 'none'}; lacks: ${formatMissing(capabilities) || 'none'}`;
}

/** Throws BAD_ARGUMENT if a required capability is missing, because a restart would not help. */
export function requireIsolation(capabilities: readonly Capability[]): void {
  const lacks = formatMissingLimits(capabilities);
  if (lacks !== '')
    throw new MesozooError('BAD_ARGUMENT', `--isolation required, but this agent lacks ${lacks}`);
}

/** Formats the required capabilities that are missing, with their remedies. Returns '' if none is. */
export function formatMissingLimits(capabilities: readonly Capability[]): string {
  return formatMissing(capabilities.filter(({ isRequired }) => isRequired));
}

/** Returns a sentence for `mesozoo doctor`, or '' if the agent lends to all kinds of task. */
export function formatMissingLending([revocable, images]: readonly Capability[]): string {
  if (revocable?.missing !== undefined) return `no idle cpus are lent: ${revocable.missing}`;
  return images?.missing === undefined ? '' : `idle cpus are lent, but ${images.missing}`;
}

function formatMissing(capabilities: readonly Capability[]): string {
  const reasons = new Set(capabilities.map(({ missing }) => missing).filter(Boolean));
  return Array.from(reasons, (reason) => {
    const names = capabilities.filter(({ missing }) => missing === reason).map(({ name }) => name);
    return `${names.join(', ')} (${reason})`;
  }).join(', ');
}
