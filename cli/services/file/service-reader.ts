/** Turns one service of a file into the request of `service.apply`. */

import type { z } from 'zod';
import {
  type FieldPath,
  getField,
  getTextKind,
  listStrings,
} from '#protocol/services/interpolation/fields.ts';
import { OPENING, parseText } from '#protocol/services/interpolation/syntax.ts';
import { findPortIndex } from '#protocol/services/references.ts';
import { serviceFields } from '#protocol/services/service-file.ts';
import { type ServiceInput, serviceSpec } from '#protocol/services/service-spec.ts';
import { portKinds } from '#protocol/tasks/spec/check-kinds.ts';
import type { Platform } from '../../core/context.ts';
import { chooseSourceFields, type SourceFields, withPlaceholderId } from '../../sources/fields.ts';
import type { FieldIssue } from '../../tasks/jobs/document.ts';
import { parseWithUnits } from '../../tasks/jobs/field-units.ts';
import { readSecrets, toSecretFields } from '../../tasks/options/secrets.ts';
import { readLocalFile } from '../../tasks/options/submit-environment.ts';
import { explainIssue } from './issues.ts';
import { type ApplicationScope, scopeService } from './scope.ts';
import type { Variables } from './variables.ts';

export interface ReaderOptions {
  /** Undefined if the service's texts are to stay as they are. */
  readonly variables: Variables | undefined;
  /** Undefined if the file has no name. */
  readonly application: ApplicationScope | undefined;
  /** The source of secrets. */
  readonly env: Platform['env'];
  /** The fields beside `services`. */
  readonly shared: SourceFields;
  resolveLocal(path: string): string;
  /** The paths are relative to the service. */
  createError(issues: readonly FieldIssue[]): Error;
}

const CHECK_PORT = new RegExp(`^(healthCheck|readinessCheck),(${portKinds.join('|')}),port$`);
/** No valid field is nested deeper. YAML aliases can form a cycle. */
const DEPTH_MAX = 6;
const SCALAR = /^(-?(0|[1-9]\d*)(\.\d+)?|true|false)$/;

/** The result's `source` is a local directory. Throws the result of `createError`. */
export function readService(written: unknown, options: ReaderOptions): ServiceInput {
  const { variables, application, env, resolveLocal, createError } = options;
  const validate = (schema: z.ZodType, value: unknown) => {
    if (variables?.issues.length) throw createError(variables.issues);
    const { error } = parseWithUnits(value, schema);
    if (error) throw createError(error.issues.flatMap(explainIssue));
  };
  const readField = <Value>(field: FieldIssue['path'], read: () => Value): Value => {
    try {
      return read();
    } catch (error) {
      const message = (error as Error).message
        .replace(/^--secret /, '')
        .replace('export it,', 'export it, set it in an --env-file,');
      throw createError([{ path: field, message }]);
    }
  };

  const fields = variables ? fillFields(written, variables) : written;
  validate(serviceFields, fields);
  const { secrets, files, source, install, ...rest } = fields as z.input<typeof serviceFields>;
  const own = { source, install, image: rest.image };
  const request: ServiceInput = {
    ...rest,
    ...chooseSourceFields(own, options.shared, resolveLocal),
  };
  const sources = readField(['secrets'], () => readSecrets(secrets ?? [], env, resolveLocal));
  Object.assign(request, toSecretFields(sources, rest.namedSecrets));
  if (files !== undefined)
    request.files = files.map((entry, index) => {
      const file = readField(['files', index], () => readLocalFile(entry, resolveLocal));
      if (!variables || !file.template || file.data === undefined) return file;
      return { ...file, data: variables.fill(file.data, 'text', ['files', index, 'data']) };
    });
  // `interpolate` tells the agent to fill in references such as `${{ port.0 }}`. It is part of the
  // version, so we set it only if one is left. A service without any is then the same version,
  // whether it comes from an application's file or from a file of its own.
  if (variables && needsAgent(request)) request.interpolate = true;
  const scoped = application ? scopeService(request, application, createError) : request;
  // The check replaces units in place, so the directory is put back afterwards.
  const checked = withPlaceholderId(scoped);
  validate(serviceSpec, checked);
  return scoped.source === undefined ? checked : { ...checked, source: scoped.source };
}

/** Returns a copy with the variables filled in, except in the content of files. */
export function fillFields(
  service: unknown,
  variables: Variables,
  schema: z.ZodType = serviceFields,
): unknown {
  const wholeValues: FieldPath[] = [];
  const fill = (value: unknown, path: FieldPath): unknown => {
    if (path.length > DEPTH_MAX) return value;
    if (Array.isArray(value)) return value.map((item, index) => fill(item, [...path, index]));
    if (typeof value === 'object' && value !== null)
      return Object.fromEntries(
        Object.entries(value).map(([key, inner]) => [
          variables.fill(key, undefined, [...path, key]),
          fill(inner, [...path, key]),
        ]),
      );
    if (typeof value !== 'string' || (path[0] === 'files' && path[2] === 'data')) return value;
    const [before, whole, after, ...more] = parseText(value);
    if (typeof whole === 'object' && before === '' && after === '' && more.length === 0) {
      if (whole.kind === 'port' && CHECK_PORT.test(`${path}`)) {
        const index = findPortIndex(listPortNames(service), whole.name);
        return index < 0 ? whole.name : `PORT${index}`;
      }
      wholeValues.push(path);
    }
    return variables.fill(value, getTextKind(service, path), path);
  };
  const filled = fill(service, []);
  convertScalars(filled, wholeValues, schema);
  return filled;
}

/** A variable is text. Where the schema refuses that, it stands for a number or a boolean. */
function convertScalars(service: unknown, paths: readonly FieldPath[], schema: z.ZodType): void {
  const { issues = [] } = schema.safeParse(service).error ?? {};
  for (const path of paths) {
    const text = getField(service, path);
    const isRefused = issues.some(
      (issue) =>
        (issue.code === 'invalid_union' || issue.path.length === path.length) &&
        issue.path.every((key, at) => key === path[at]),
    );
    if (!isRefused || typeof text !== 'string' || !SCALAR.test(text)) continue;
    Reflect.set(getField(service, path.slice(0, -1)) as object, path.at(-1)!, JSON.parse(text));
  }
}

function listPortNames(service: unknown): (string | undefined)[] {
  const ports = getField(service, ['ports']);
  return Array.isArray(ports) ? ports.map((port) => port?.name) : [];
}

function needsAgent(request: ServiceInput): boolean {
  if (request.files?.some(({ template }) => template)) return true;
  return listStrings(request).some(
    ({ path, text }) => text.includes(OPENING) && getTextKind(request, path),
  );
}
