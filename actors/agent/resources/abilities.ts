/** What an agent has found that it can do on its machine. It says so at its start, and in its attributes. */
import { MesozooError } from '../../../protocol/core/errors.ts';

export interface Ability {
  /** Of its attribute: `limits.mem`, `docker`. */
  readonly name: string;
  /** Of its attribute, where that is more than `yes`: a version. One that is missing has `no`. */
  readonly value?: string | undefined;
  /** Why the agent does not have it, and what would help. */
  readonly missing?: string | undefined;
  /** Under `--isolation required` the agent does not start without it. */
  readonly isRequired?: boolean;
}

export function attributesOf(abilities: readonly Ability[]): Record<string, string> {
  return Object.fromEntries(
    abilities.map(({ name, value = 'yes', missing }) => [name, missing ? 'no' : value]),
  );
}

/** `has: cgroups v1, limits.mem; lacks: docker (no engine answers)` */
export function lineOf(abilities: readonly Ability[]): string {
  const there = abilities
    .filter(({ missing }) => !missing)
    .map(({ name, value }) => (value === undefined ? name : `${name} ${value}`));
  return `has: ${there.join(', ') || 'none'}; lacks: ${lacking(abilities) || 'none'}`;
}

/** Throws BAD_ARGUMENT where one that is required is missing: another start would not help. */
export function requireIsolation(abilities: readonly Ability[]): void {
  const lacks = lacking(abilities.filter(({ isRequired }) => isRequired));
  if (lacks !== '')
    throw new MesozooError('BAD_ARGUMENT', `--isolation required, but this agent lacks ${lacks}`);
}

function lacking(abilities: readonly Ability[]): string {
  const reasons = new Set(abilities.map(({ missing }) => missing).filter(Boolean));
  return Array.from(reasons, (why) => {
    const names = abilities.filter(({ missing }) => missing === why).map(({ name }) => name);
    return `${names.join(', ')} (${why})`;
  }).join(', ');
}
