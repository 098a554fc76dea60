/** Plays a file of recorded decisions, whichever scheduler made them. */
import type { z } from 'zod';
import { MesozooError } from '../../protocol/core/errors.ts';
import { playMesos } from './mesos/play.ts';
import { mesosScenario } from './mesos/scenario.ts';
import type { ScenarioResult } from './results.ts';
import { playYarn } from './yarn/play.ts';
import { yarnScenario } from './yarn/scenario.ts';

/** `text`: JSON, a list of scenarios. Throws BAD_REQUEST where it is not what it should be, with the place. */
export function play(text: string): readonly ScenarioResult[] {
  const scenarios = read(text).map((scenario, index) => playerOf(scenario, index));
  return scenarios.map((run) => run());
}

function read(text: string): readonly unknown[] {
  let value: unknown;
  try {
    value = JSON.parse(text.replace(/^\uFEFF/, ''));
  } catch (cause) {
    throw new MesozooError('BAD_REQUEST', `it is no JSON: ${(cause as Error).message}`, { cause });
  }
  const scenarios = Array.isArray(value) ? value : [value];
  if (scenarios.length === 0) throw new MesozooError('BAD_REQUEST', 'there is no scenario in it');
  return scenarios;
}

/** All are read before the first is played. */
function playerOf(value: unknown, index: number): () => ScenarioResult {
  const has = (field: string) =>
    typeof value === 'object' && value !== null && Object.hasOwn(value, field);
  const place = has('name')
    ? `scenario ${(value as { name: unknown }).name}`
    : `scenario ${index + 1}`;
  if (has('sequence')) {
    const scenario = parsed(mesosScenario, value, place);
    return () => playMesos(scenario);
  }
  if (has('steps')) {
    const scenario = parsed(yarnScenario, value, place);
    return () => playYarn(scenario);
  }
  throw new MesozooError(
    'BAD_REQUEST',
    `${place} has neither a "sequence", as those of Mesos, nor "steps", as those of YARN`,
  );
}

function parsed<Schema extends z.ZodType>(
  schema: Schema,
  value: unknown,
  place: string,
): z.output<Schema> {
  const result = schema.safeParse(value);
  if (result.success) return result.data;
  const issues = result.error.issues.slice(0, 5).map(({ path, message }) => {
    const at = path.map((part) => (typeof part === 'number' ? `[${part}]` : `.${String(part)}`));
    return `${at.join('').replace(/^\./, '')}${at.length > 0 ? ': ' : ''}${message}`;
  });
  throw new MesozooError('BAD_REQUEST', `${place}: ${issues.join('; ')}`);
}
