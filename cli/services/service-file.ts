/**
 * Turns a service file into the request of `service.apply`. Nothing of the caller's environment or
 * directory is added unless the file names it, so one file gives one version from any shell.
 */
import { dirname, resolve } from 'node:path';
import type { z } from 'zod';
import { MesozooError } from '../../protocol/core/errors.ts';
import { serviceFile } from '../../protocol/services/service-file.ts';
import { type ServiceInput, serviceSpec } from '../../protocol/services/service-spec.ts';
import { submitRequest } from '../../protocol/tasks/task-request.ts';
import { didYouMean } from '../../runtime/basics/suggest.ts';
import type { Platform } from '../core/context.ts';
import {
  decodeText,
  type FieldIssue,
  findLine,
  formatIssue,
  parseFields,
  readText,
} from '../tasks/jobs/document.ts';
import { readSecrets } from '../tasks/options/secrets.ts';
import { readFileContent } from '../tasks/options/submit-environment.ts';

const ISSUES_MAX = 10;

/** Advice for top-level fields that users know from tasks, or from other systems. */
const remedies = new Map(
  Object.entries({
    array: 'use count; each instance has its index in $MESOZOO_INSTANCE',
    artifacts: 'keep files in volumes',
    gang: 'use count',
    idempotencyKey: 'remove it, because the same file again changes nothing',
    replicas: 'use count',
    requeue: 'remove it, because instances are always restarted',
    retry: 'remove it, because instances are always restarted',
    tasks: 'run a job file with "mesozoo submit -f"',
  }),
);

/** `-` is stdin. Throws BAD_ARGUMENT, naming the file, and the line and field of each error. */
export async function readServiceFile(path: string, platform: Platform): Promise<ServiceInput> {
  const label = path === '-' ? 'stdin' : path;
  const text = path === '-' ? decodeText(await platform.readStdin()) : readText(path);
  const createError = (issues: readonly FieldIssue[]) => {
    const lines = issues
      .slice(0, ISSUES_MAX)
      .map((issue) => `${label}:${findLine(text, issue.path)}: ${formatIssue(issue)}`);
    return new MesozooError('BAD_ARGUMENT', lines.join('\nmesozoo: '));
  };
  const validate = (schema: z.ZodType, value: unknown) => {
    const { error } = schema.safeParse(value);
    if (error) throw createError(error.issues.flatMap(explainIssue));
  };
  const readField = <Value>(field: FieldIssue['path'], read: () => Value): Value => {
    try {
      return read();
    } catch (error) {
      const message = (error as Error).message.replace(/^--secret /, '');
      throw createError([{ path: field, message }]);
    }
  };
  const resolveLocal = (file: string) => resolve(dirname(path), file);

  const fields = parseFields(text, label, 'put each service in a file of its own');
  validate(serviceFile, fields);
  const { $schema, secrets, files, ...rest } = fields as z.input<typeof serviceFile>;
  const request: ServiceInput = rest;
  if (secrets !== undefined)
    request.secrets = readField(['secrets'], () =>
      readSecrets(secrets, platform.env, resolveLocal),
    );
  if (files !== undefined)
    request.files = files.map(({ source, ...file }, index) => {
      if ((file.data ?? file.dataBase64) !== undefined) return file;
      const local = resolveLocal(source ?? file.path);
      return { ...readField(['files', index], () => readFileContent(local, local)), ...file };
    });
  validate(serviceSpec, request);
  return request;
}

/** Gives each unknown field an issue of its own, so that each has its line. */
function explainIssue(issue: z.core.$ZodIssue): FieldIssue[] {
  const { path } = issue;
  if (issue.code === 'invalid_type' && path.length === 0)
    return [{ path, message: 'expected the fields of a service, at least name and command' }];
  if (issue.code !== 'unrecognized_keys') return [issue];
  return issue.keys.map((key) => ({ path: [...path, key], message: explainUnknown(path, key) }));
}

function explainUnknown(parent: FieldIssue['path'], key: string): string {
  if (parent.length === 0 && Object.hasOwn(submitRequest.shape, key))
    return `only tasks have this field: ${remedies.get(key) ?? 'remove it'}`;
  if (parent.length === 0 && remedies.has(key)) return `unknown field: ${remedies.get(key)}`;
  return `unknown field.${didYouMean(key, listFields(serviceFile, parent))}`;
}

/** Returns the field names of the object at `path`. An array unwraps to its element, like an optional. */
function listFields(schema: object, path: FieldIssue['path']): string[] {
  const { unwrap, shape = {} } = schema as { unwrap?(): object; shape?: Record<string, object> };
  if (unwrap) return listFields(unwrap.call(schema), path);
  const [name, ...rest] = path.filter((one) => typeof one === 'string');
  return name === undefined ? Object.keys(shape) : listFields(shape[name] ?? {}, rest);
}
