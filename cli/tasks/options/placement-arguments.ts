/** Reads what `submit` is told about where a task is to run. */
import { InvalidArgumentError } from 'commander';
import { MesozooError } from '../../../protocol/core/errors.ts';
import { constraintIn, RULE_EXPECTED } from '../../../protocol/core/typed-values.ts';
import type { Constraint } from '../../../protocol/frameworks/constraints.ts';
import { isOwnName } from '../../../protocol/resources/names.ts';
import { expected } from '../../core/arguments.ts';

/** `rack=r1` and the like; collects several. What the rules themselves refuse is said by checkConstraints. */
export function constraintValue(
  text: string,
  before: readonly Constraint[] = [],
): readonly Constraint[] {
  return [...before, expected(constraintIn(text), RULE_EXPECTED)];
}

/** Rejects with BAD_ARGUMENT. Apart, since the rules and their patterns take longer to load than all else of `submit`. */
export async function checkConstraints(constraints: readonly Constraint[]): Promise<void> {
  const { constraint } = await import('../../../protocol/frameworks/constraints.ts');
  for (const each of constraints) {
    const { error } = constraint.safeParse(each);
    if (error !== undefined)
      throw new MesozooError(
        'BAD_ARGUMENT',
        `--constraint: ${error.issues[0]?.message ?? ''}. ${RULE_EXPECTED}`,
      );
  }
}

/** `licence=3`: a resource under a name of one's own; collects several. */
export function resourceValue(
  text: string,
  before: Readonly<Record<string, number>> = {},
): Readonly<Record<string, number>> {
  const [, name = '', amount = ''] = /^([^=]+)=(\d+(?:\.\d+)?)$/.exec(text.trim()) ?? [];
  if (!isOwnName(name))
    throw new InvalidArgumentError(
      'Expected NAME=AMOUNT, for example licence=3; cpus, mem, disk, gpus and ports have options of their own.',
    );
  return { ...before, [name]: Number(amount) };
}

export function placementValue(text: string): 'pack' | 'spread' {
  if (text !== 'pack' && text !== 'spread')
    throw new InvalidArgumentError('Expected pack (the fullest agent) or spread (the emptiest).');
  return text;
}
