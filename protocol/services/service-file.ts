/**
 * The public schema of service files: one service or several, whose variables, secrets and files the
 * command line reads. `docs/reference/service.schema.json` is generated from it.
 */

import { z } from 'zod';
import { limits } from '../core/limits.ts';
import {
  allowUnits,
  extensionKey,
  jobFiles,
  jobSecrets,
  localFile,
  localSourceFields,
  schemaLocation,
  sharedSourceFields,
} from '../tasks/job-file.ts';
import { serviceSpec } from './service-spec.ts';
import { serviceSchedules } from './spec/commands.ts';
import { applicationName, serviceName } from './spec/names.ts';
import { applicationNetworks } from './spec/networks.ts';
import { applicationVolumes } from './spec/volumes.ts';

const file = localFile.safeExtend(serviceSpec.shape.files.unwrap().element.shape);

/** Checks each field alone. `serviceSpec` checks their combination, once the values have been read. */
export const serviceFields = z.strictObject({
  ...z.object(serviceSpec.shape).omit({ application: true }).shape,
  ...localSourceFields,
  secrets: jobSecrets,
  files: z.array(file).max(limits.filesPerTask).optional().describe(jobFiles.description!),
});

/** The top-level fields that both forms have. */
export const fileHeader = z.object({
  $schema: schemaLocation,
  variables: z
    .record(
      z.string().regex(/^[A-Za-z_]\w*$/),
      z.union([z.string(), z.number(), z.boolean(), z.null()], 'expected a text, a number or null'),
      'expected a map from names of letters, digits and "_" to defaults',
    )
    .optional()
    .describe(
      'The defaults of `${{ var.NAME }}`; null makes a variable required. `--var` and `--env-file` override them',
    ),
});

export function buildApplicationSchema<Service extends z.ZodType>(service: Service) {
  return z.strictObject({
    ...fileHeader.shape,
    name: applicationName
      .optional()
      .describe('Scopes the services and volumes: `db` of `shop` is `shop-db` in the cluster'),
    ...sharedSourceFields,
    volumes: applicationVolumes.optional(),
    networks: applicationNetworks,
    services: z
      .record(serviceName, service, {
        error: (issue) =>
          issue.code === 'invalid_key' ? issue.issues[0]!.message : 'expected a map of services',
      })
      .refine(
        (all) => Object.keys(all).length > 0 && Object.keys(all).length <= limits.servicesPerFile,
        `expected 1 to ${limits.servicesPerFile} services`,
      )
      .describe('The services of an application, by name'),
    schedules: serviceSchedules
      .optional()
      .describe('Commands that run periodically with the settings of a service, by name'),
  });
}

/** Generates JSON Schema draft 7, in which both forms share the definitions of the fields. */
export function serviceJsonSchema(): object {
  const convert = (schema: z.ZodType) =>
    allowUnits(z.toJSONSchema(schema, { io: 'input', target: 'draft-7', unrepresentable: 'any' }));
  const { $schema, properties } = convert(serviceFields);
  const { name, ...unnamed } = Object.fromEntries(
    Object.keys(properties!).map((field) => [field, { $ref: `#/definitions/${field}` }]),
  );
  const service = { type: 'object', additionalProperties: false, ...serviceSpec.meta() };
  const patternProperties = { [extensionKey.source]: {} };
  const application = convert(buildApplicationSchema(z.any()));
  const { services, ...applicationHeader } = application.properties as Record<string, object>;
  const header = convert(fileHeader).properties;
  return {
    title: 'A service or an application for mesozoo service apply',
    $schema,
    if: { type: 'object', required: ['services'] },
    // biome-ignore lint/suspicious/noThenProperty: a keyword of JSON Schema
    then: {
      type: 'object',
      properties: {
        ...allowReferences(applicationHeader),
        ...header,
        services: { ...services, additionalProperties: { ...service, properties: unnamed } },
      },
      patternProperties,
      additionalProperties: false,
    },
    else: {
      ...service,
      properties: { ...header, name, ...unnamed },
      patternProperties,
      required: ['name'],
    },
    definitions: {
      ...allowReferences(properties!),
      reference: { type: 'string', pattern: '\\$\\{\\{' },
    },
  };
}

function allowReferences(properties: object): object {
  return JSON.parse(JSON.stringify(properties), (_, value) => allowReference(value));
}

/** A variable can stand for any single value, whatever type or pattern that must have. */
function allowReference(schema: { type?: unknown; pattern?: unknown; enum?: unknown } | null) {
  const isRestricted =
    ['integer', 'number', 'boolean'].includes(schema?.type as string) ||
    (schema?.type === 'string' && (schema.pattern ?? schema.enum) !== undefined);
  if (!isRestricted) return schema;
  const { description, ...rule } = schema as { description?: string };
  return { description, anyOf: [rule, { $ref: '#/definitions/reference' }] };
}
