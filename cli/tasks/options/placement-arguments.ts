/** Parsers for the placement and resource options of `submit`. */
import { InvalidArgumentError } from 'commander';
import { MesozooError } from '#protocol/core/errors.ts';
import { parseRule, RULE_EXPECTED } from '#protocol/resources/constraint-rules.ts';
import type { Constraint } from '#protocol/resources/constraints.ts';
import { GPU_ATTRIBUTE } from '#protocol/resources/gpu-models.ts';
import { findIntendedName, isCustomName } from '#protocol/resources/names.ts';
import { requireValue } from '../../core/arguments.ts';

/**
 * Collects constraints such as `rack=r1`. Checks only their syntax; the schema is checked
 * separately below.
 */
export function collectConstraints(
  text: string,
  previous: readonly Constraint[] = [],
): readonly Constraint[] {
  return [...previous, ...requireValue(parseRule(text), RULE_EXPECTED)];
}

/**
 * Rejects with BAD_ARGUMENT. The schema is loaded lazily, because its regex engine loads more
 * slowly than the rest of `submit`.
 */
export async function validateConstraints(constraints: readonly Constraint[]): Promise<void> {
  const { constraints: schema } = await import('#protocol/resources/constraints.ts');
  const { error } = schema.safeParse(constraints);
  if (error !== undefined)
    throw new MesozooError(
      'BAD_ARGUMENT',
      `--constraint: ${error.issues[0]?.message ?? ''}. ${RULE_EXPECTED}`,
    );
}

/** Collects custom resources such as `licence=3`. */
export function collectResources(
  text: string,
  previous: Readonly<Record<string, number>> = {},
): Readonly<Record<string, number>> {
  const [, name = '', amount = ''] = /^([^=]+)=(\d+(?:\.\d+)?)$/.exec(text.trim()) ?? [];
  if (!isCustomName(name) || findIntendedName(name))
    throw new InvalidArgumentError(
      'Expected NAME=AMOUNT, for example licence=3; cpus, mem, disk, gpus and ports have their own options.',
    );
  return { ...previous, [name]: Number(amount) };
}

export interface GpuOption {
  readonly count: number;
  /** Selects the type, if one is named. */
  readonly constraint?: Constraint;
}

/** Parses `2` or `a100:2`. */
export function parseGpus(text: string): GpuOption {
  const [, type, count] = requireValue(
    /^(?:([^:,]+):)?(\d+)$/.exec(text.trim()) ?? undefined,
    'Expected a whole number, or a type and a number: a100:2.',
  );
  return {
    count: Number(count),
    ...(type && { constraint: { attribute: GPU_ATTRIBUTE, equals: type } }),
  };
}

export function parsePlacement(text: string): 'pack' | 'spread' {
  if (text !== 'pack' && text !== 'spread')
    throw new InvalidArgumentError('Expected pack (the fullest agent) or spread (the emptiest).');
  return text;
}
