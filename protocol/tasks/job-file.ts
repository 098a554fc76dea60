/**
 * The public schema of job files: task requests that depend on each other by name.
 * `docs/reference/job.schema.json` is generated from it.
 */
import { z } from 'zod';
import { limits } from '../core/limits.ts';
import { getFieldUnit } from '../core/validation.ts';
import { dependency, submitRequest } from './task-request.ts';

const { name } = submitRequest.shape;

export const jobDependencies = z
  .array(
    z.union([name, dependency.omit({ taskId: true, only: true }).extend({ task: name })], {
      error:
        'expected a name, or {task: NAME, when: finished | failed | ended, elements: same | "1-5"}',
    }),
  )
  .max(limits.dependenciesPerTask)
  .default([])
  .describe(
    'Names of tasks in this file that must finish first; use `{task, when, elements}` for another outcome or for array elements',
  );

/** Only names, never values, because job files are shared. */
export const jobSecrets = z
  .array(z.string(), { error: 'expected a list of names, as for --secret: [TOKEN, KEY=@key.pem]' })
  .default([])
  .describe(
    "As for --secret: `NAME` reads the submitter's environment variable, `NAME=@FILE` reads a file, and `NAME=secret:shop/db-password` names a secret of `mesozoo secret`",
  );

/** An entry of `files` in a job file or a service file. The command line reads a missing content. */
export const localFile = submitRequest.shape.files
  .unwrap()
  .element.extend({ source: z.string().min(1).optional() })
  .refine(
    ({ data, dataBase64, source }) =>
      [data, dataBase64, source].filter((one) => one !== undefined).length <= 1,
    'give only one of data, dataBase64 and source',
  );

export const jobFiles = z
  .array(localFile)
  .max(limits.filesPerTask)
  .optional()
  .describe(
    'Small files for the sandbox. Without `data` or `dataBase64`, the content is that of the local file `source` (default: `path`), relative to this file',
  );

const sourceDirectory = z.string().min(1).max(limits.pathBytes);

/** The top-level fields of a job file or an application's file. */
export const sharedSourceFields = {
  source: sourceDirectory
    .optional()
    .describe(
      'A directory to send, relative to this file: the default `source` of each task or service without an image',
    ),
  install: submitRequest.shape.install.describe('The default `install` for that source'),
};

/** The fields of a task or a service in a file. The command line sends the directory. */
export const localSourceFields = {
  source: z
    .union([sourceDirectory, z.literal(false)], 'expected a directory, such as ".", or false')
    .optional()
    .describe(
      "A directory to send, relative to this file; the command starts in a copy of it. `false` declines the file's",
    ),
  install: z
    .union(
      [submitRequest.shape.install.unwrap(), z.literal(false)],
      'expected a command, {command, inputs}, or false',
    )
    .optional()
    .describe(`${submitRequest.shape.install.description}. \`false\` declines the file's`),
};

/** Top-level keys that are ignored, to hold YAML anchors as in Docker Compose. */
export const extensionKey = /^x-/;

export const schemaLocation = z
  .string()
  .optional()
  .describe('The location of this schema, for editors');

export function buildJobFileSchema<Task extends z.ZodType>(task: Task) {
  return z.strictObject({
    $schema: schemaLocation,
    ...sharedSourceFields,
    tasks: z.array(task).min(1).max(limits.tasksPerJob),
  });
}

export function jobJsonSchema(): object {
  const task = z
    .strictObject({
      ...submitRequest.shape,
      name: name.describe('Unique in this file'),
      dependsOn: jobDependencies,
      secrets: jobSecrets,
      files: jobFiles,
      ...localSourceFields,
    })
    .meta(submitRequest.meta()!);
  return toEditorSchema('A job for mesozoo submit -f', buildJobFileSchema(task));
}

/** Returns a copy of the JSON schema with which editors accept `mem: 4g` and `timeoutSeconds: 1h`. */
export function allowUnits<Schema>(schema: Schema): Schema {
  return JSON.parse(JSON.stringify(schema), (name, field) => {
    if (!getFieldUnit(name) || typeof field !== 'object') return field;
    const { description, default: preset, ...rule } = field;
    return { description, default: preset, anyOf: [rule, { type: 'string', pattern: '^\\d' }] };
  });
}

/** Generates JSON Schema draft 7, which all editors support. */
export function toEditorSchema(title: string, file: z.ZodType): object {
  return {
    title,
    ...allowUnits(z.toJSONSchema(file, { io: 'input', target: 'draft-7', unrepresentable: 'any' })),
    patternProperties: { [extensionKey.source]: {} },
  };
}
