/** The endpoint on which an agent passes a task's request to the leader (task-relay.ts). */

import { z } from 'zod';
import { auditFrequent, defineEndpoint, replyType } from '../core/endpoint.ts';
import { taskEndpoints } from '../tasks/task-api.ts';
import { RELAYED_BYTES_MAX, relayedRequests } from './task-relay.ts';

export const taskRelayEndpoints = {
  'agent.request.task': defineEndpoint({
    description: 'Relays the request of a task without a login about its own job.',
    request: z.strictObject({
      agentId: z.string().max(256),
      attemptId: z.string().max(256).describe('The caller, which the agent has authenticated'),
      signature: z.string().max(64).describe("Of `attemptId`, with the key of the agent's host"),
      name: z.enum(relayedRequests).describe('The endpoint `task.<name>`'),
      body: z.string().max(RELAYED_BYTES_MAX).describe('Its request, as JSON'),
    }),
    reply: replyType<object>(),
    permission: 'agent',
    audit: ({ name, attemptId }) =>
      taskEndpoints[`task.${name}`].audit === 'none'
        ? undefined
        : { ...auditFrequent(attemptId.split('.')[0]), action: `task.${name}` },
    webUi: false,
  }),
};
