/**
 * Generates `docs/reference/*.md` from the protocol definitions (`npm run generate -- docs`). A test compares
 * the result with the files, so they cannot become outdated.
 */

import { z } from 'zod';
import { inspectStart } from '../cluster/inspection-api.ts';
import { logLevelRequest } from '../cluster/log-api.ts';
import { errorCatalogue } from '../core/errors.ts';
import { limits } from '../core/limits.ts';
import { type MasterEndpoint, masterEndpointList } from '../nats/endpoints.ts';
import { subjectTable } from '../nats/subject-table.ts';
import { serviceJsonSchema } from '../services/service-file.ts';
import { jobJsonSchema } from '../tasks/job-file.ts';
import { sessionRequests, znodeRequests } from '../znodes/znode-api.ts';

interface JsonSchema {
  readonly type?: string | readonly string[];
  readonly properties?: Readonly<Record<string, JsonSchema>>;
  readonly required?: readonly string[];
  readonly items?: JsonSchema;
  readonly anyOf?: readonly JsonSchema[];
  readonly oneOf?: readonly JsonSchema[];
  readonly enum?: readonly unknown[];
  readonly const?: unknown;
  readonly default?: unknown;
  readonly minimum?: number;
  readonly maximum?: number;
  readonly exclusiveMinimum?: number;
  readonly maxItems?: number;
  readonly maxLength?: number;
  readonly additionalProperties?: JsonSchema | boolean;
  readonly description?: string;
}

/** File name in docs/reference → content. */
export function referencePages(): Readonly<Record<string, string>> {
  return {
    'subjects.md': subjectsPage(),
    'errors.md': errorsPage(),
    'limits.md': limitsPage(),
    'service.schema.json': `${JSON.stringify(serviceJsonSchema(), undefined, 2)}\n`,
    'job.schema.json': `${JSON.stringify(jobJsonSchema(), undefined, 2)}\n`,
  };
}

const generated = '<!-- Generated from protocol/ by `npm run generate -- docs`. -->';

function subjectsPage(): string {
  const rows = subjectTable.map(
    (row) =>
      `| \`mz.${row.pattern}\` | ${row.kind} | ${row.publishes.join(', ')} | ${row.listens.join(', ')} | ${row.description} |`,
  );
  const requests = [
    ...masterEndpointList.map((endpoint) =>
      requestSection(`mz.${endpoint.name}`, endpoint.request, summarizeAccess(endpoint)),
    ),
    ...Object.entries(znodeRequests).map(([name, schema]) =>
      requestSection(`mz.znode.${name}`, schema),
    ),
    ...Object.entries(sessionRequests).map(([name, schema]) =>
      requestSection(`mz.session.${name}`, schema),
    ),
    requestSection('mz.log.level', logLevelRequest),
    requestSection('mz.inspect.start', inspectStart),
  ];
  return [
    '# Subjects',
    generated,
    '',
    'The first token is the name of the cluster, `mz` by default. Payloads are JSON or MessagePack, and a reply uses the format of its request.',
    'An error is `{"error": {"code", "message", "definite"}}`, and may name the refused `field` of the request; see [errors](errors.md). See also [limits](limits.md).',
    '',
    '| subject | kind | publishers | subscribers | description |',
    '| --- | --- | --- | --- | --- |',
    ...rows,
    '',
    '## Requests',
    '',
    'Fields without a default are required unless marked optional. An unknown field is rejected with `UNKNOWN_FIELD`.',
    '',
    ...requests,
  ].join('\n');
}

const permissionTexts = {
  user: 'every user',
  operator: 'operators',
  agent: 'agents',
  object: "depends on the object's owner and role",
} as const;

function summarizeAccess({ permission, audit, webUi }: MasterEndpoint): string {
  const allowed =
    typeof permission === 'function' ? 'depends on the request' : permissionTexts[permission];
  return `Permission: ${allowed}. Audited: ${audit === 'none' ? 'no' : 'yes'}. Web UI: ${webUi ? 'yes' : 'no'}.`;
}

function requestSection(subject: string, schema: z.ZodType, access?: string): string {
  const json = z.toJSONSchema(schema, { io: 'input', unrepresentable: 'any' }) as JsonSchema;
  const properties = Object.entries(json.properties ?? {});
  const described = properties.some(([, { description }]) => description !== undefined);
  const fields = properties.map(([name, field]) => {
    const presence = json.required?.includes(name)
      ? 'required'
      : field.default !== undefined
        ? `default \`${JSON.stringify(field.default)}\``
        : 'optional';
    return `| \`${name}\` | ${describe(field)} | ${presence} |${described ? ` ${field.description ?? ''} |` : ''}`;
  });
  return [
    `### \`${subject}\``,
    '',
    ...(access === undefined ? [] : [access, '']),
    `| field | type | |${described ? ' |' : ''}`,
    `| --- | --- | --- |${described ? ' --- |' : ''}`,
    ...fields,
    '',
  ].join('\n');
}

/** Describes a type in one line, for example `array of string at most 256`. */
function describe(schema: JsonSchema): string {
  const alternatives = schema.anyOf ?? schema.oneOf;
  if (alternatives !== undefined) return alternatives.map(describe).join(' or ');
  if (schema.enum !== undefined)
    return schema.enum.map((value) => `\`${String(value)}\``).join(', ');
  if (schema.const !== undefined) return `\`${String(schema.const)}\``;
  if (schema.type === 'array')
    return `array of ${schema.items === undefined ? 'values' : describe(schema.items)}${formatLimit(schema.maxItems, 'at most')}`;
  if (schema.type === 'object') {
    if (schema.properties !== undefined) return `{ ${Object.keys(schema.properties).join(', ')} }`;
    return typeof schema.additionalProperties === 'object'
      ? `map to ${describe(schema.additionalProperties)}`
      : 'object';
  }
  if (schema.type === undefined) return 'bytes (MessagePack)';
  const low =
    schema.exclusiveMinimum === undefined
      ? formatLimit(schema.minimum, 'from')
      : formatLimit(schema.exclusiveMinimum, 'above');
  return `${schema.type}${low}${formatLimit(schema.maximum, 'to')}${formatLimit(schema.maxLength, 'at most')}`;
}

function formatLimit(value: number | undefined, word: string): string {
  return value === undefined ? '' : ` ${word} ${value}`;
}

function errorsPage(): string {
  const rows = Object.entries(errorCatalogue).map(([code, kind]) => {
    const number = 'zookeeper' in kind ? String(kind.zookeeper) : '';
    return `| \`${code}\` | ${kind.definite ? 'yes' : 'no'} | ${'transient' in kind ? 'yes' : ''} | ${number} | ${kind.meaning} |`;
  });
  return [
    '# Errors',
    generated,
    '',
    'After a definite error nothing was changed. After any other error the request may have been applied. After a transient error the same request may succeed later.',
    '',
    '| code | definite | transient | ZooKeeper | meaning |',
    '| --- | --- | --- | --- | --- |',
    ...rows,
    '',
  ].join('\n');
}

function limitsPage(): string {
  const rows = Object.entries(limits).map(([name, value]) => `| \`${name}\` | ${value} |`);
  return [
    '# Limits',
    generated,
    '',
    '`protocol/core/limits.ts` explains each limit.',
    '',
    '| name | value |',
    '| --- | --- |',
    ...rows,
    '',
  ].join('\n');
}
