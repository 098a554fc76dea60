/** Replays a file of recorded Mesos or YARN scenarios. */
import type { z } from 'zod';
import { MesozooError } from '#protocol/core/errors.ts';
import { playMesos } from './mesos/play.ts';
import { mesosScenario } from './mesos/scenario.ts';
import type { ScenarioResult } from './report/results.ts';
import { playYarn } from './yarn/play.ts';
import { yarnScenario } from './yarn/scenario.ts';

/**
 * `text` is a JSON list of scenarios. Throws BAD_REQUEST with the location of any invalid field.
 */
export function play(text: string): readonly ScenarioResult[] {
  const scenarios = read(text).map((scenario, index) => prepareScenario(scenario, index));
  return scenarios.map((run) => run());
}

function read(text: string): readonly unknown[] {
  let value: unknown;
  try {
    value = JSON.parse(text.replace(/^\uFEFF/, ''));
  } catch (cause) {
    throw new MesozooError('BAD_REQUEST', `invalid JSON: ${(cause as Error).message}`, { cause });
  }
  const scenarios = Array.isArray(value) ? value : [value];
  if (scenarios.length === 0)
    throw new MesozooError('BAD_REQUEST', 'the file contains no scenario');
  return scenarios;
}

/**
 * Parses a scenario and returns a function that replays it, so that all scenarios are validated
 * before the first runs.
 */
function prepareScenario(value: unknown, index: number): () => ScenarioResult {
  const has = (field: string) =>
    typeof value === 'object' && value !== null && Object.hasOwn(value, field);
  const location = has('name')
    ? `scenario ${(value as { name: unknown }).name}`
    : `scenario ${index + 1}`;
  if (has('sequence')) {
    const scenario = parseScenario(mesosScenario, value, location);
    return () => playMesos(scenario);
  }
  if (has('steps')) {
    const scenario = parseScenario(yarnScenario, value, location);
    return () => playYarn(scenario);
  }
  throw new MesozooError(
    'BAD_REQUEST',
    `${location} has neither a "sequence" (Mesos) nor "steps" (YARN)`,
  );
}

function parseScenario<Schema extends z.ZodType>(
  schema: Schema,
  value: unknown,
  location: string,
): z.output<Schema> {
  const result = schema.safeParse(value);
  if (result.success) return result.data;
  const issues = result.error.issues.slice(0, 5).map(({ path, message }) => {
    const at = path.map((part) => (typeof part === 'number' ? `[${part}]` : `.${String(part)}`));
    return `${at.join('').replace(/^\./, '')}${at.length > 0 ? ': ' : ''}${message}`;
  });
  throw new MesozooError('BAD_REQUEST', `${location}: ${issues.join('; ')}`);
}
