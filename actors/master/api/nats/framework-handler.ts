/**
 * The handler of `framework.call`: subscribes frameworks over NATS and forwards their other calls
 * to the kernel.
 */

import type { Caller } from '#actors/shared/auth/caller.ts';
import type { EndpointHandlers, Respond } from '#actors/shared/scheduler/handlers.ts';
import { getInboxPrefix, LOCAL_USER } from '#protocol/auth/owners.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import type { FrameworkCall } from '#protocol/frameworks/framework-api.ts';
import { createSubjects, isInbox } from '#protocol/nats/subjects.ts';
import type { Kernel } from '../../kernel/kernel.ts';
import type { EventStream } from '../../model/event-stream.ts';
import type { Framework } from '../../model/framework.ts';
import { NatsEventStream } from './event-stream.ts';

export function createFrameworkCallHandler(kernel: Kernel): EndpointHandlers['framework.call'] {
  return {
    admitCaller: (reply) => kernel.rateLimiter.admitCaller(reply),
    admit: (call, reply) => kernel.rateLimiter.admit(call, reply),
    handle: (call, { caller, respond, refuse }) => {
      // The reply type depends on the call type.
      const reply = respond as Respond;
      if (call.type === 'SUBSCRIBE') subscribe(kernel, call, caller, reply, refuse);
      else {
        const framework = kernel.frameworks.authorizeCall(
          call.framework_id.value,
          call.stream_id,
          caller,
        );
        kernel.calls.handle(framework, call, reply, refuse);
      }
    },
    onRefused: (_, error) => {
      // Rate-limited calls could flood the log.
      if (error.code === 'TOO_MANY_REQUESTS') return;
      kernel.log.info('rejected a framework call that has no reply subject', {
        error: error.message,
      });
    },
  };
}

/**
 * Throws BAD_REQUEST, NO_FRAMEWORK, NOT_ALLOWED, NOT_SUBSCRIBED or TOO_MANY_REQUESTS. May call
 * `superseded` later with FAILED_OVER.
 */
function subscribe(
  kernel: Kernel,
  call: Extract<FrameworkCall, { type: 'SUBSCRIBE' }>,
  caller: Caller,
  respond: Respond,
  superseded: (error: MesozooError) => void,
): void {
  if (!isInbox(call.events, kernel.transport.replyPrefixes))
    throw new MesozooError(
      'BAD_REQUEST',
      `the field "events" is not an inbox: ${JSON.stringify(call.events)}`,
    );
  const isUser = caller.name !== LOCAL_USER;
  const { events } = call;
  const inboxes = [getInboxPrefix(caller.name), getInboxPrefix(caller.name, true)];
  if (isUser && !inboxes.some((inbox) => events.startsWith(`${inbox}.`)))
    throw new MesozooError(
      'NOT_ALLOWED',
      `the field "events" is not an inbox of ${caller.name}: it must begin with ${getInboxPrefix(caller.name)}`,
    );
  const answer = (framework: Framework, stream: EventStream) =>
    respond({ framework_id: { value: framework.id }, stream_id: stream.id });
  const { subscriptions } = kernel.frameworks;
  // Each subscription has its own inbox, so a known inbox means a repeated SUBSCRIBE, for example
  // after a lost reply. Subscribing again would fail over the framework, so we only repeat the
  // reply.
  const earlier = subscriptions.find(call.events);
  if (earlier !== undefined) {
    if (earlier.framework.stream !== earlier.stream)
      throw new MesozooError(
        'NOT_SUBSCRIBED',
        'the subscription with this inbox has ended; subscribe again with a new inbox',
      );
    answer(earlier.framework, earlier.stream);
    return;
  }
  if (subscriptions.isSuperseded(call.events))
    throw new MesozooError('NOT_SUBSCRIBED', 'this instance has subscribed again in the meantime');
  const info = call.subscribe.framework_info;
  const id = call.framework_id ?? info.id;
  kernel.frameworks.subscribe(
    { ...call.subscribe, framework_info: { ...info, id } },
    caller,
    (framework) => {
      const streamId = Buffer.from(kernel.random.bytes(16)).toString('hex');
      const stream = new NatsEventStream({
        clock: kernel.clock,
        transport: kernel.transport,
        log: kernel.log,
        afterCommit: (effect) => kernel.writes.afterCommit(effect),
        isReachable: () => kernel.leader.isReachable(),
        id: streamId,
        inbox: call.events,
        // Users may not publish to arbitrary inboxes, which would allow impersonation.
        heartbeatSubject: isUser
          ? createSubjects(kernel.cluster, caller.name).frameworkAlive(streamId)
          : undefined,
        format: respond.format,
      });
      subscriptions.add(call.events, { framework, stream });
      return stream;
    },
    (framework) => answer(framework, framework.stream!),
    superseded,
  );
}
