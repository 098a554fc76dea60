/**
 * All NATS endpoints of the leading master, keyed by subject without the cluster name. To add one, add a row to the table
 * of its area (see protocol/core/endpoint.ts); the compiler then requires its handler.
 */

import type { z } from 'zod';
import { taskRelayEndpoints } from '../agents/task-relay-api.ts';
import { useEndpoints } from '../agents/use-api.ts';
import { agentLoginEndpoints, userEndpoints } from '../auth/user-api.ts';
import { agentEndpoints } from '../cluster/agent-api.ts';
import { alertEndpoints } from '../cluster/alert-api.ts';
import { clusterEndpoints } from '../cluster/cluster-api.ts';
import { hostEndpoints } from '../cluster/host-api.ts';
import { overviewEndpoints } from '../cluster/overview-api.ts';
import { policyEndpoints, roleEndpoints } from '../cluster/role-api.ts';
import { volumeEndpoints } from '../cluster/volume-api.ts';
import type { EndpointDefinition, EndpointReply, EndpointRequest } from '../core/endpoint.ts';
import { frameworkEndpoints } from '../frameworks/framework-endpoints.ts';
import { configEndpoints } from '../services/config-api.ts';
import { secretEndpoints } from '../services/secret-api.ts';
import { serviceEndpoints } from '../services/service-api.ts';
import { sourceEndpoints } from '../sources/source-api.ts';
import { callEndpoints } from '../tasks/calls/call-api.ts';
import { cronEndpoints } from '../tasks/cron-api.ts';
import { agentInputEndpoints, taskEndpoints } from '../tasks/task-api.ts';
import { workflowEndpoints } from '../workflows/workflow-api.ts';

export const masterEndpoints = {
  ...taskEndpoints,
  ...callEndpoints,
  ...workflowEndpoints,
  ...cronEndpoints,
  ...serviceEndpoints,
  ...configEndpoints,
  ...secretEndpoints,
  ...sourceEndpoints,
  ...clusterEndpoints,
  ...agentEndpoints,
  ...overviewEndpoints,
  ...alertEndpoints,
  ...roleEndpoints,
  ...policyEndpoints,
  ...volumeEndpoints,
  ...hostEndpoints,
  ...userEndpoints,
  ...frameworkEndpoints,
  ...agentInputEndpoints,
  ...agentLoginEndpoints,
  ...taskRelayEndpoints,
  ...useEndpoints,
};

export type EndpointName = keyof typeof masterEndpoints;
export type MasterRequest<Name extends EndpointName> = EndpointRequest<
  (typeof masterEndpoints)[Name]
>;
export type MasterReply<Name extends EndpointName> = EndpointReply<(typeof masterEndpoints)[Name]>;

/** A row without its specific types, for code that treats all endpoints alike. */
export interface MasterEndpoint extends EndpointDefinition<z.ZodType, object> {
  readonly name: EndpointName;
}

export const masterEndpointList = Object.entries(masterEndpoints).map(
  ([name, row]) => ({ name, ...row }) as MasterEndpoint,
);
