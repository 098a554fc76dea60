/**
 * The fields whose number has a unit, which their name tells. In a job or service file they may be
 * written as in an option, such as `mem: 4g`. A request has plain numbers.
 */
import type { z } from 'zod';
import { parseMebibytes, parseSeconds } from '#protocol/core/units.ts';
import { getFieldUnit, getValueAt } from '#protocol/core/validation.ts';

const parsers = { MiB: parseMebibytes, seconds: parseSeconds };

/** Like `safeParse`, but first replaces, in place, each size or duration that `schema` refuses. */
export function parseWithUnits<Schema extends z.ZodType>(fields: unknown, schema: Schema) {
  const result = schema.safeParse(fields);
  if (result.success) return result;
  for (const path of listPaths(result.error.issues)) {
    const [text, unit] = [getValueAt(fields, path), getFieldUnit(path.at(-1))];
    const amount = typeof text === 'string' && unit ? parsers[unit](text) : undefined;
    if (amount !== undefined)
      Reflect.set(getValueAt(fields, path.slice(0, -1)) as object, path.at(-1)!, amount);
  }
  return schema.safeParse(fields);
}

function listPaths(issues: readonly z.core.$ZodIssue[]): PropertyKey[][] {
  return issues.flatMap((issue) => {
    const inner = issue.code === 'invalid_union' ? listPaths(issue.errors.flat()) : [];
    return [issue.path, ...inner.map((path) => [...issue.path, ...path])];
  });
}
