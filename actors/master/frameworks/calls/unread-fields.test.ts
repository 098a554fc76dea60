import { expect, test } from 'vitest';
import { z } from 'zod';
import { executorInfo } from '#protocol/frameworks/executor-api.ts';
import { getDescriptor, type MessageDescriptor } from '#protocol/mesos/codec/descriptors.ts';
import { taskInfo } from '#protocol/tasks/spec/task-info.ts';
import { REFUSED_FIELDS } from './unread-fields.ts';

interface JsonSchema {
  readonly properties?: Readonly<Record<string, JsonSchema>>;
  readonly items?: JsonSchema;
  readonly anyOf?: readonly JsonSchema[];
  readonly oneOf?: readonly JsonSchema[];
}

/** Looks through lists and unions. */
function listObjects(schema: JsonSchema): JsonSchema[] {
  const inner = schema.anyOf ?? schema.oneOf ?? (schema.items && [schema.items]);
  return inner?.flatMap(listObjects) ?? (schema.properties ? [schema] : []);
}

const VARIABLE_TYPE = 'it follows from the value, and a secret is refused';

/** Fields that are accepted and dropped, each with the reason why no result changes. */
const PREFERENCE_FIELDS: Readonly<Record<string, string>> = {
  'container.linux_info.share_cgroups':
    'clients send its default; every task has its own limits, which is the stricter choice',
  'container.network_infos.labels': 'they are metadata for CNI plug-ins, of which there are none',
  'resources.allocation_info': 'it repeats the role of the offer',
  'resources.reservation.role': "in this format, the resource's own role counts",
  'resources.reservation.type': 'in this format, every reservation is dynamic',
  'command.environment.variables.type': VARIABLE_TYPE,
  'health_check.command.environment.variables.type': VARIABLE_TYPE,
  'check.command.command.environment.variables.type': VARIABLE_TYPE,
};

const listed = Object.keys({ ...REFUSED_FIELDS, ...PREFERENCE_FIELDS });

/** Returns the paths of Mesos' fields that the schemas drop. */
function listDropped(message: MessageDescriptor, schemas: JsonSchema[], prefix = ''): string[] {
  return message.fields.flatMap(({ name, messageType, rule }) => {
    const path = prefix + name;
    const kept = schemas.flatMap(({ properties }) => properties![name] ?? []);
    const objects = kept.flatMap(listObjects);
    const isListedBelow = listed.some((one) => one.startsWith(`${path}.`));
    if (kept.length === 0 && !isListedBelow) return path;
    // A field that is kept, but not as an object, is rejected or has a schema of its own.
    if (messageType === undefined || rule === 'map' || (kept.length > 0 && objects.length === 0))
      return [];
    return listDropped(messageType, objects, `${path}.`);
  });
}

test("each field of Mesos' tasks and executors is read, refused or a preference", () => {
  const toObjects = (schema: z.ZodType) =>
    listObjects(z.toJSONSchema(schema, { io: 'input', unrepresentable: 'any' }) as JsonSchema);
  const dropped = new Set([
    ...listDropped(getDescriptor('TaskInfo'), toObjects(taskInfo)),
    ...listDropped(getDescriptor('ExecutorInfo'), toObjects(executorInfo)),
  ]);
  expect([...dropped].sort()).toEqual(listed.toSorted());
});
