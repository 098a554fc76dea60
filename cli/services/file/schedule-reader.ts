/** Turns the `schedules` of an application's file into those of `service.applyAll`. */

import { isMap } from '#protocol/core/checks.ts';
import { getField, getTextKind, listStrings } from '#protocol/services/interpolation/fields.ts';
import { listPlaceholders, parseText } from '#protocol/services/interpolation/syntax.ts';
import {
  findUnknownServices,
  type ServiceSchedulesInput,
  serviceSchedule,
  serviceSchedules,
} from '#protocol/services/spec/commands.ts';
import { toFullName } from '#protocol/services/spec/names.ts';
import type { FieldIssue } from '../../tasks/jobs/document.ts';
import { parseWithUnits } from '../../tasks/jobs/field-units.ts';
import { fillFields } from './service-reader.ts';
import type { Variables } from './variables.ts';

export interface ScheduleReaderOptions {
  /** Undefined if the texts are to stay as they are. */
  readonly variables: Variables | undefined;
  readonly application: string | undefined;
  /** The keys of the file's `services`. */
  readonly services: readonly string[];
  /** The key of the only service with `functions`, which is the default of a schedule that calls one. */
  readonly onlyWorker: string | undefined;
  /** The paths are relative to `schedules`. */
  createError(issues: readonly FieldIssue[]): Error;
}

/** Returns the schedules by their full names. Throws the result of `createError`. */
export function readSchedules(
  written: Readonly<Record<string, unknown>>,
  { variables, application, services, onlyWorker, createError }: ScheduleReaderOptions,
): ServiceSchedulesInput {
  const entries = Object.entries(written).map(([key, fields]) => {
    const filled = variables ? fillFields(fields, variables, serviceSchedule) : fields;
    const issues = variables ? [...variables.issues, ...unescapeCommand(filled)] : [];
    const isCall = isMap(filled) && 'function' in filled;
    if (issues.length === 0) return [key, isCall ? { service: onlyWorker, ...filled } : filled];
    throw createError(issues.map(({ path, message }) => ({ path: [key, ...path], message })));
  });
  const { data, error } = parseWithUnits(Object.fromEntries(entries), serviceSchedules);
  if (error) throw createError(error.issues);
  const unknown = [...findUnknownServices(data, services)];
  if (unknown.length > 0) throw createError(unknown);
  return Object.fromEntries(
    Object.entries(data).map(([key, fields]) => {
      const name = toFullName(application, key);
      const message = `the full name ${name} has more than 63 characters: shorten one of its parts`;
      if (name.length > 63) throw createError([{ path: [key], message }]);
      return [name, { ...fields, service: toFullName(application, fields.service) }];
    }),
  );
}

/**
 * `fillFields` leaves a command in the form in which an agent fills in its references. A schedule's
 * command is taken literally instead, because it runs with whichever version is the last good one,
 * and that may lack what a reference needs. Returns an issue for each reference that is left.
 */
function unescapeCommand(schedule: unknown): FieldIssue[] {
  return [...listStrings(schedule)].flatMap(({ path, text }) => {
    if (getTextKind(schedule, path) === undefined) return [];
    const parts = parseText(text);
    Reflect.set(getField(schedule, path.slice(0, -1)) as object, path.at(-1)!, parts[0]);
    return listPlaceholders(parts).map(({ source }) => ({
      path,
      message: `${source.slice(0, 100)}: a schedule's command takes only variables that are plain words: set this in the service's env, and write $NAME`,
    }));
  });
}
