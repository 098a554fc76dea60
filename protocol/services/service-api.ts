/**
 * The public endpoints `mz.service.<name>`. A change is answered as soon as it is committed; poll
 * `service.status` for the outcome of its deployment.
 */
import { z } from 'zod';
import { defineEndpoint, replyType } from '../core/endpoint.ts';
import { limits } from '../core/limits.ts';
import { submitRequest } from '../tasks/task-request.ts';
import { idempotencyKey } from './config-api.ts';
import { type IngressView, ingressChange } from './ingress.ts';
import { instanceCount, serviceSpec } from './service-spec.ts';
import type {
  ApplicationRollback,
  DeploymentView,
  InstanceOutput,
  ScheduleChange,
  ServiceChangeReply,
  ServiceDefinition,
  ServicePlan,
  ServiceStatus,
  ServiceSummary,
} from './service-views.ts';
import { findUnknownServices, serviceSchedules } from './spec/commands.ts';
import { applicationName, serviceName } from './spec/names.ts';

const name = serviceName.describe("The service's name");

const application = z
  .strictObject({
    services: z
      .array(serviceSpec)
      .min(1)
      .max(limits.servicesPerFile)
      .refine(
        (services) => new Set(services.map((one) => one.name)).size === services.length,
        'two services have the same name',
      )
      .describe('Each as for `service.apply`'),
    schedules: serviceSchedules
      .default({})
      .describe(
        'All schedules of these services and of their application, by full name; the others are removed',
      ),
  })
  .superRefine(({ services, schedules }, context) => {
    if (context.issues.length > 0) return;
    for (const { path, message } of findUnknownServices(
      schedules,
      services.map((one) => one.name),
    ))
      context.addIssue({ code: 'custom', path: ['schedules', ...path], message });
  });

const read = { permission: 'user', audit: 'none', webUi: true } as const;
const change = {
  reply: replyType<ServiceChangeReply>(),
  permission: 'object',
  audit: (request: { name: string }, { deployment }: Partial<ServiceChangeReply>) => ({
    target: deployment ? `${request.name} version=${deployment.version}` : request.name,
  }),
  webUi: true,
} as const;

export const serviceEndpoints = {
  'service.apply': defineEndpoint({
    ...change,
    description: 'Creates or updates a service; the same request again changes nothing.',
    request: serviceSpec,
    webUi: false,
    maxBytes: limits.submissionBytes,
  }),
  'service.plan': defineEndpoint({
    description: 'Reports what `service.apply` would do, and changes nothing.',
    request: serviceSpec,
    reply: replyType<ServicePlan>(),
    permission: 'object',
    audit: 'none',
    webUi: false,
    maxBytes: limits.submissionBytes,
  }),
  'service.applyAll': defineEndpoint({
    description:
      'Applies several services, or none if one is refused. Each deployment waits for those of its dependencies.',
    request: application,
    reply: replyType<{ services: ServiceChangeReply[]; schedules?: ScheduleChange[] }>(),
    permission: 'object',
    audit: (request) => ({ target: request.services.map((one) => one.name).join(',') }),
    webUi: false,
    maxBytes: limits.submissionBytes,
  }),
  'service.planAll': defineEndpoint({
    description: 'Reports what `service.applyAll` would do, and changes nothing.',
    request: application,
    reply: replyType<{ services: ServicePlan[]; schedules?: ScheduleChange[] }>(),
    permission: 'object',
    audit: 'none',
    webUi: false,
    maxBytes: limits.submissionBytes,
  }),
  'service.list': defineEndpoint({
    ...read,
    description: 'Lists all services, by name.',
    request: z.strictObject({}),
    reply: replyType<{ services: ServiceSummary[] }>(),
  }),
  'service.status': defineEndpoint({
    ...read,
    description: 'Returns a service with its instances and one deployment.',
    request: z.strictObject({
      name,
      deployment: z.int().min(1).optional().describe('A deployment number; default: the latest'),
    }),
    reply: replyType<ServiceStatus>(),
  }),
  'service.history': defineEndpoint({
    ...read,
    description: 'Lists the retained deployments of a service, newest first.',
    request: z.strictObject({ name }),
    reply: replyType<{ deployments: DeploymentView[] }>(),
  }),
  'service.definition': defineEndpoint({
    ...read,
    description: "Returns the settings of a service's current version, without encrypted values.",
    request: z.strictObject({ name }),
    reply: replyType<ServiceDefinition>(),
    permission: 'object',
  }),
  'service.logs': defineEndpoint({
    ...read,
    description: "Returns the end of the instances' output; `task.follow` streams it.",
    request: z.strictObject({
      name,
      index: z.int().min(0).optional().describe('Only this instance; default: the first 32'),
    }),
    reply: replyType<{ instances: InstanceOutput[] }>(),
    permission: 'object',
    webUi: false,
  }),
  'service.scale': defineEndpoint({
    ...change,
    description: 'Changes the number of instances, also during a deployment; restarts none.',
    request: z.strictObject({ name, count: instanceCount.describe('A number, or "per-agent"') }),
    audit: (request) => ({ target: `${request.name} count=${request.count}` }),
  }),
  'service.restart': defineEndpoint({
    ...change,
    description: 'Replaces all instances in a rolling update, or starts a stopped service.',
    request: z.strictObject({ name, idempotencyKey }),
  }),
  'service.promote': defineEndpoint({
    ...change,
    description: 'Continues a deployment whose canaries are available.',
    request: z.strictObject({
      name,
      ifVersion: z
        .int()
        .min(1)
        .optional()
        .describe('Fails with BAD_VERSION unless the canaries have this version'),
    }),
  }),
  'service.rollback': defineEndpoint({
    ...change,
    description: 'Deploys an earlier version, without canaries.',
    request: z.strictObject({
      name,
      version: z.int().min(1).optional().describe('Default: the previous good version'),
      idempotencyKey,
    }),
  }),
  'service.rollbackAll': defineEndpoint({
    description:
      "Returns an application's services and schedules to their state before its last apply; the same request again changes nothing.",
    request: z.strictObject({ application: applicationName }),
    reply: replyType<ApplicationRollback>(),
    permission: 'object',
    audit: (request) => ({ target: request.application }),
    webUi: false,
  }),
  'service.run': defineEndpoint({
    description:
      'Submits a task with the settings of the last good version, as for `beforeDeploy`. Each request submits another one.',
    request: z.strictObject({
      name,
      argv: serviceSpec.shape.argv
        .unwrap()
        .describe('A program and its arguments, taken literally'),
      lease: submitRequest.shape.lease,
    }),
    reply: replyType<{ taskId: string; number: number }>(),
    permission: 'object',
    audit: (request) => ({ target: request.name }),
    webUi: false,
  }),
  'service.ingress': defineEndpoint({
    ...read,
    description: 'Lists the ingress hosts, and each domain with its certificate on each of them.',
    request: z.strictObject({}),
    reply: replyType<IngressView>(),
  }),
  'service.setIngress': defineEndpoint({
    description:
      'Deploys the service `mesozoo-ingress`, which runs Caddy. An absent field keeps its value, and null restores its default.',
    request: ingressChange,
    reply: replyType<ServiceChangeReply>(),
    permission: 'operator',
    audit: ({ hosts }) => ({ target: hosts?.join(',') ?? 'settings' }),
    webUi: false,
    maxBytes: limits.submissionBytes,
  }),
  'service.fillVolume': defineEndpoint({
    description:
      "Submits a task that unpacks a tar archive from its stdin into the replacement of a lost volume, with the account, image and user of the volume's service.",
    request: z.strictObject({
      name: z.string().min(1).max(200).describe("The volume's name; NAME@OWNER for another user's"),
    }),
    reply: replyType<{ taskId: string }>(),
    permission: 'object',
    audit: (request) => ({ target: request.name }),
    webUi: false,
  }),
  'service.stop': defineEndpoint({
    ...change,
    description: 'Stops all instances, and keeps the service with its history and its port.',
    request: z.strictObject({ name }),
  }),
  'service.remove': defineEndpoint({
    ...change,
    description:
      'Stops all instances, and then removes the service and its schedules. Its volumes remain.',
    request: z.strictObject({ name }),
  }),
};
