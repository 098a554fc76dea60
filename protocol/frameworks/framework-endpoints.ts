/** The NATS endpoint for scheduler calls. framework-api.ts defines the calls and their replies. */
import { auditFrequent, defineEndpoint, replyType } from '../core/endpoint.ts';
import { limits } from '../core/limits.ts';
import { frameworkCall } from './framework-api.ts';

/** The call types that are written to the audit log, over NATS and over HTTP. */
export const AUDITED_CALLS: readonly string[] = ['SUBSCRIBE', 'TEARDOWN', 'KILL', 'SHUTDOWN'];

export const frameworkEndpoints = {
  'framework.call': defineEndpoint({
    description: "A scheduler call in Mesos' format: SUBSCRIBE, ACCEPT, DECLINE, KILL, …",
    request: frameworkCall,
    /** Depends on the call type: see `CallReply`. */
    reply: replyType<{ framework_id?: { value: string }; stream_id?: string }>(),
    permission: 'object',
    audit: (call, reply) =>
      AUDITED_CALLS.includes(call.type)
        ? auditFrequent(`${call.type} ${(call.framework_id ?? reply.framework_id)?.value ?? ''}`)
        : undefined,
    webUi: false,
    maxBytes: limits.frameworkCallBytes,
  }),
};
