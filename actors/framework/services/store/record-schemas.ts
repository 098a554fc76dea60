/** The structure that a stored record must have to be recovered. Other fields are not checked. */

import { z } from 'zod';
import { instanceCount } from '#protocol/services/service-spec.ts';
import { resolvedImage } from '#protocol/services/spec/images.ts';
import { portNumber } from '#protocol/tasks/spec/container-info.ts';
import { storedCheck, storedKept, storedRequest } from '#protocol/znodes/stored-records.ts';
import { deploymentChart, instanceChart, serviceChart } from '../model/charts.ts';

const anyObject = z.looseObject({});
const objects = z.array(anyObject);

/** Parsing throws InvariantError for a state that the chart does not have. */
function createChartSchema(
  chart: { restore(stored: never): unknown },
  context: z.ZodType = anyObject,
) {
  return z
    .object({ value: z.string(), context })
    .transform((stored) => chart.restore(stored as never));
}

export const configRecord = z.object({
  key: z.string(),
  value: z.string(),
  owner: z.string(),
  version: z.int(),
  sequence: z.int(),
});

export const versionRecord = z
  .object({
    number: z.int(),
    request: z.looseObject({ constraints: objects }).refine(storedRequest),
    settings: z.object({
      name: z.string(),
      config: objects,
      update: z.object({ deadlineSeconds: z.number() }),
      shutdown: anyObject,
      healthCheck: z.custom(storedCheck).optional(),
    }),
    image: z
      .looseObject({ holders: z.array(z.string()).optional() })
      .refine((image) => resolvedImage(image))
      .optional(),
    digests: anyObject,
    pins: objects,
  })
  .refine(({ request, settings }) => request.name === settings.name, 'it names two services');

export const serviceRecord = z.object({
  name: z.string(),
  owner: z.string(),
  count: instanceCount,
  chart: createChartSchema(serviceChart),
  deployments: z
    .array(
      z.object({ version: z.int(), changes: objects, chart: createChartSchema(deploymentChart) }),
    )
    .min(1),
  lastVersion: z.int(),
  lastInstance: z.int(),
  configSequence: z.int(),
  agentIndexes: z.array(z.tuple([z.string(), z.int()])),
  stableLocations: z
    .array(
      z.object({
        index: z.int().min(0),
        agentId: z.string(),
        address: z.string().max(256),
        ports: z.array(portNumber),
      }),
    )
    .optional(),
  imageCheck: z.object({ author: z.string(), after: z.array(z.string()) }).optional(),
  lastApply: z.object({ number: z.int(), schedules: anyObject.optional() }).optional(),
  binding: z
    .object({ agentId: z.string(), generation: z.int(), formerAgentId: z.string().optional() })
    .optional(),
  addressIndexes: z.array(z.int().min(0)).optional(),
  knownAgents: z.array(z.string()).optional(),
  unconfirmed: z
    .array(z.object({ agentId: z.string(), attemptId: z.string() }))
    .min(1)
    .optional(),
});

export const instanceRecord = z.object({
  id: z.string(),
  service: z.string(),
  index: z.int(),
  version: z.int(),
  chart: createChartSchema(instanceChart, z.looseObject({ crashes: z.int().min(0) })),
  kept: z.custom(storedKept).optional(),
});

export const endRecord = z.object({
  service: z.string(),
  index: z.int(),
  taskId: z.string(),
  atMs: z.number(),
  cause: z.string(),
});
