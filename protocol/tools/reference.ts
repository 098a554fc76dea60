/**
 * Generates `docs/reference/*.md` from the protocol definitions (`npm run generate -- docs`). A test compares
 * the result with the files, so they cannot become outdated.
 */

import { z } from 'zod';
import { inspectStart } from '../cluster/inspection-api.ts';
import { logLevelRequest } from '../cluster/log-api.ts';
import { problemCodes } from '../cluster/problems.ts';
import { errorCatalogue } from '../core/errors.ts';
import { limits } from '../core/limits.ts';
import { type MasterEndpoint, masterEndpointList } from '../nats/endpoints.ts';
import { subjectTable } from '../nats/subject-table.ts';
import { serviceJsonSchema } from '../services/service-file.ts';
import { jobJsonSchema } from '../tasks/job-file.ts';
import { sessionRequests, znodeRequests } from '../znodes/znode-api.ts';

type JsonSchema = z.core.JSONSchema.JSONSchema;

/** File name in docs/reference → content. */
export function referencePages(): Readonly<Record<string, string>> {
  return {
    'subjects.md': subjectsPage(),
    'errors.md': errorsPage(),
    'problems.md': problemsPage(),
    'limits.md': limitsPage(),
    'service.schema.json': `${JSON.stringify(serviceJsonSchema(), undefined, 2)}\n`,
    'job.schema.json': `${JSON.stringify(jobJsonSchema(), undefined, 2)}\n`,
  };
}

const generated = '<!-- Generated from protocol/ by `npm run generate -- docs`. -->';

function subjectsPage(): string {
  const requests = new Map<string, z.ZodType>();
  for (const { name, request } of masterEndpointList) requests.set(name, request);
  for (const [area, schemas] of Object.entries({ znode: znodeRequests, session: sessionRequests }))
    for (const [name, schema] of Object.entries(schemas)) requests.set(`${area}.${name}`, schema);
  requests.set('log.level', logLevelRequest).set('inspect.start', inspectStart);
  const fields = [...requests].map(([name, schema]) => ({ name, rows: listFields(schema) }));
  const others = subjectTable
    .filter(({ pattern }) => !requests.has(pattern))
    .map(
      (row) =>
        `| \`mz.${row.pattern}\` | ${row.kind} | ${row.publishes.join(', ')} | ${row.listens.join(', ')} | ${row.description} |`,
    );
  return `# Subjects
${generated}

The first token is the name of the cluster, \`mz\` by default. Payloads are JSON or MessagePack, and a reply uses the format of its request.
An error is \`{"error": {"code", "message", "definite"}}\`, and may name the refused \`field\` of the request; see [errors](errors.md). See also [limits](limits.md).

## Requests

Coords answer \`mz.znode.…\` and \`mz.session.…\`, and the leading master answers the requests before those. Each of the latter says [who may send it](../operations/access.md#who-may-do-what), and whether it is audited or available to the web UI. A field is optional unless it is marked as required. An unknown field is rejected with \`UNKNOWN_FIELD\`.

${fields.map((request, index) => requestSection(request, fields.slice(0, index))).join('\n\n')}

## Other subjects

${formatTable(['subject', 'kind', 'publishers', 'subscribers', 'description'], others)}
`;
}

const permissionTexts = {
  user: 'For every user',
  operator: 'For operators',
  agent: 'For agents',
  object: 'Access depends on owner and role',
} as const;

function summarizeEndpoint({ description, permission, audit, webUi }: MasterEndpoint): string {
  const allowed =
    typeof permission === 'function' ? 'Access depends on the fields' : permissionTexts[permission];
  return `${description} *${allowed}${audit === 'none' ? '' : '; audited'}${webUi ? '; web UI' : ''}.*`;
}

/** Returns a table row for each field. */
function listFields(schema: z.ZodType): string[] {
  const json = z.toJSONSchema(schema, { io: 'input', unrepresentable: 'any' });
  const properties = (json.properties ?? {}) as Record<string, JsonSchema>;
  return Object.entries(properties).map(([name, field]) => {
    const required = json.required?.includes(name) ? ' (required)' : '';
    const preset = 'default' in field ? `; default \`${JSON.stringify(field.default)}\`` : '';
    return `| \`${name}\`${required} | ${describe(field)}${preset} | ${field.description ?? ''} |`;
  });
}

type Fields = { readonly name: string; readonly rows: readonly string[] };

/** Links to fields that an earlier request has too. In another area, one or two may be equal by chance. */
function requestSection({ name, rows }: Fields, earlier: readonly Fields[]): string {
  const listShared = (other: Fields) => rows.filter((row) => other.rows.includes(row));
  const siblings = earlier.filter((other) => other.name.split('.')[0] === name.split('.')[0]);
  const source =
    siblings.find((other) => listShared(other).length === rows.length) ??
    earlier.find((other) => listShared(other).length >= 3);
  const shared = source === undefined ? [] : listShared(source);
  const own = rows.filter((row) => !shared.includes(row));
  const endpoint = masterEndpointList.find((each) => each.name === name);
  const subject = subjectTable.find(({ pattern }) => pattern === name);
  const parts = [
    `### \`mz.${name}\``,
    endpoint ? summarizeEndpoint(endpoint) : subject?.description,
  ];
  if (source !== undefined && shared.length > 0) {
    const isLongCopy = shared.length > 3 && shared.length === source.rows.length;
    const names = shared.map((row) => row.split(' ')[1]).join(', ');
    const anchor = `mz${source.name.replaceAll('.', '').toLowerCase()}`;
    const which = isLongCopy ? 'all fields of' : `${names} as in`;
    parts.push(`It takes ${which} [\`mz.${source.name}\`](#${anchor}).`);
  }
  if (own.length > 0) parts.push(formatTable(['field', 'type', 'description'], own));
  return parts.join('\n\n');
}

/** Describes a type in one line, for example `array of string at most 256`. */
function describe(schema: JsonSchema): string {
  const alternatives = schema.anyOf ?? schema.oneOf;
  if (alternatives !== undefined && schema.type === undefined)
    return [...new Set(alternatives.map(describe))].join(' or ');
  if (schema.enum !== undefined)
    return schema.enum.map((value) => `\`${String(value)}\``).join(', ');
  if (schema.const !== undefined) return `\`${String(schema.const)}\``;
  if (Array.isArray(schema.type) && schema.properties !== undefined)
    return schema.type.map((type) => describe({ ...schema, type })).join(' or ');
  if (schema.type === 'array')
    return `array of ${schema.items === undefined ? 'values' : describe(schema.items as JsonSchema)}${formatLimit(schema.maxItems, 'at most')}`;
  if (schema.type === 'object') {
    if (schema.properties !== undefined && alternatives === undefined)
      return `{ ${Object.keys(schema.properties).join(', ')} }`;
    return typeof schema.additionalProperties === 'object'
      ? `map to ${describe(schema.additionalProperties)}`
      : 'object';
  }
  if (schema.type === undefined) return 'bytes (MessagePack)';
  const low =
    schema.exclusiveMinimum === undefined
      ? formatLimit(schema.minimum, 'from')
      : formatLimit(schema.exclusiveMinimum, 'above');
  return `${[schema.type].flat().join(' or ')}${low}${formatLimit(schema.maximum, 'to')}${formatLimit(schema.maxLength, 'at most')}`;
}

function formatLimit(value: unknown, word: string): string {
  return value === undefined || value === Number.MAX_SAFE_INTEGER ? '' : ` ${word} ${value}`;
}

function errorsPage(): string {
  const rows = Object.entries(errorCatalogue).map(([code, kind]) => {
    const marks = `${kind.definite ? '' : ', **indefinite**'}${'transient' in kind ? ', transient' : ''}`;
    return `| \`${code}\`${marks} | ${'zookeeper' in kind ? kind.zookeeper : ''} | ${kind.meaning} |`;
  });
  return `# Errors
${generated}

After an indefinite error the request may have been applied. All others are definite: nothing was changed. After a transient error the same request may succeed later.

${formatTable(['code', 'ZooKeeper', 'meaning'], rows)}
`;
}

function problemsPage(): string {
  const rows = Object.entries(problemCodes).map(([code, text]) => `| \`${code}\` | ${text} |`);
  return `# Problems
${generated}

A problem is something that a person must act on, and ends by itself when its cause is gone. Its \`code\` and its \`object\`, such as \`host/n1\`, identify it. Its \`message\` and \`remedy\` are for people. Its \`severity\` is \`warning\`, or else the [health](../operations/alerts.md#check-the-cluster) that it causes. Every user sees the same list. Beyond 20 problems of one code, the object \`more\` stands for the rest.

${formatTable(['code', 'meaning'], rows)}
`;
}

function limitsPage(): string {
  const rows = Object.entries(limits).map(([name, value]) => `| \`${name}\` | ${value} |`);
  return `# Limits
${generated}

\`protocol/core/limits.ts\` explains each limit. Of a table that all users share, one user gets [half](../operations/access.md#shares).

${formatTable(['name', 'value'], rows)}
`;
}

function formatTable(columns: readonly string[], rows: readonly string[]): string {
  return [`| ${columns.join(' | ')} |`, `|${' --- |'.repeat(columns.length)}`, ...rows].join('\n');
}
