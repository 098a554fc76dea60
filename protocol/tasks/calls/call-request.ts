/** The fields of a task request that make it a call of a function. */

import { z } from 'zod';
import { functionReference } from './function-declaration.ts';
import { isJsonValue, JSON_EXPECTED } from './json-values.ts';

export const jsonValue = z.unknown().refine((value) => isJsonValue(value), JSON_EXPECTED);

export const callFields = {
  function: functionReference
    .optional()
    .describe(
      "Calls this function in a worker, instead of a command; `name@user` is another user's. Its definition has the defaults of `retry`, `timeoutSeconds` and `throttle`",
    ),
  input: jsonValue.optional().describe("The function's argument, as JSON; it is stored encrypted"),
  /** `retry` has a default, so a stored request would not show that its author has omitted it. */
  inheritsRetry: z
    .literal(true)
    .optional()
    .describe("Set by the cluster in a call without `retry`: the function's applies"),
};

/** A call has no process of its own, so it can have only the fields that say when it runs. */
const callFieldNames: ReadonlySet<string> = new Set([
  'function',
  'input',
  'inheritsRetry',
  'name',
  'labels',
  'priority',
  'dependsOn',
  'dependsOnAny',
  'beginAtMs',
  'deadlineAtMs',
  'lease',
  'held',
  'requeue',
  'unreachableSeconds',
  'singleton',
  'throttle',
  'retry',
  'timeoutSeconds',
  'killGraceSeconds',
  'idempotencyKey',
]);

/** Every parsed request has these fields, and here is how to tell that nobody has written them. */
const defaults: Readonly<Record<string, (value: never) => boolean>> = {
  env: (env: object) => Object.keys(env).length === 0,
  constraints: (constraints: readonly unknown[]) => constraints.length === 0,
  resources: (resources: object) => Object.values(resources).every((amount) => !amount),
  queue: (queue: string) => queue === 'default',
};

/** Returns the first field that does not suit the request's kind, with the reason. */
export function findCallConflict(
  request: Readonly<Record<string, unknown>>,
): { readonly path: string[]; readonly message: string } | undefined {
  if (request.function === undefined) {
    const field = ['input', 'inheritsRetry'].find((name) => request[name] !== undefined);
    return field ? { path: [field], message: 'only a call has it: give function too' } : undefined;
  }
  for (const [name, value] of Object.entries(request))
    if (value !== undefined && !callFieldNames.has(name) && !defaults[name]?.(value as never))
      return {
        path: [name],
        message: "a call runs in a worker, with the settings of the worker's service: omit it",
      };
  return undefined;
}
