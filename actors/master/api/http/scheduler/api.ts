/** `/api/v1/scheduler`: identifies the calling framework and forwards the call to the kernel. */

import type { AuditEvent } from '#actors/master/auth/audit-log.ts';
import { checkOwner } from '#actors/master/frameworks/permissions.ts';
import type { Framework } from '#actors/master/model/framework.ts';
import type { HttpReply, HttpResponse } from '#actors/ports/actor.ts';
import { invalidCall, negotiateMediaType, readCall } from '#actors/shared/http/calls.ts';
import { emptyResponse, statusResponse, textResponse } from '#actors/shared/http/responses.ts';
import type { RoutedRequest } from '#actors/shared/http/routes.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import type { FrameworkId } from '#protocol/core/ids.ts';
import { AUDITED_CALLS } from '#protocol/frameworks/framework-endpoints.ts';
import type { Mesos } from '#protocol/mesos/messages.ts';
import type { CallerContext, LeaderRoutes } from '../core/context.ts';
import { translateCall, validateCall } from './calls.ts';
import {
  formatPrincipalMismatch,
  readDescription,
  validatePrincipalUnchanged,
} from './framework-info.ts';
import { SchedulerStream } from './stream.ts';

type Call = Mesos<'scheduler.Call'>;

const STREAM_ID = 'mesos-stream-id';

export const schedulerApi: LeaderRoutes = {
  paths: ['/api/v1/scheduler'],
  open: (context) => ({
    handle: (request, reply, caller) => receive({ ...context, caller }, request, reply),
  }),
};

function receive(context: CallerContext, request: RoutedRequest, reply: HttpReply): void {
  const call = readCall('scheduler.Call', request, reply);
  if (call === undefined) return;
  const error = validateCall(call, request.principal);
  if (error !== undefined) reply(invalidCall('scheduler.Call', error));
  else if (call.type === 'SUBSCRIBE') subscribe(context, call.subscribe!, request, reply);
  else if (
    call.type !== 'RECONCILE_OPERATIONS' ||
    negotiateMediaType(request, reply) !== undefined
  ) {
    const stream = findStream(context, call, request);
    if (!(stream instanceof SchedulerStream)) reply(stream);
    else if (call.type === 'ACKNOWLEDGE') {
      // Not rate-limited: an acknowledgement costs less than the retry that it prevents.
      stream.acknowledgements.receive(call.acknowledge!);
      reply(emptyResponse(202));
    } else if (
      !stream.runThrottled(request.body.length, () => reply(executeCall(context, call, request)))
    )
      reply(textResponse(503, 'Too many calls of this framework are queued: reduce the call rate'));
  }
}

function subscribe(
  context: CallerContext,
  subscription: Mesos<'scheduler.Call.Subscribe'>,
  request: RoutedRequest,
  reply: HttpReply,
): void {
  const mediaType = negotiateMediaType(request, reply);
  if (mediaType === undefined) return;
  if (request.headers.has(STREAM_ID)) {
    reply(textResponse(400, "Subscribe calls should not include the 'Mesos-Stream-Id' header"));
    return;
  }
  const { caller } = context;
  const { frameworks, rateLimiter, audit } = context.leadership.kernel;
  const stream = new SchedulerStream(context, reply, mediaType);
  try {
    rateLimiter.admit({ type: 'SUBSCRIBE' }, undefined);
    const description = readDescription(subscription, request.principal);
    const { framework_info: info } = description;
    const known = info.id && frameworks.get(info.id.value as FrameworkId);
    if (known && !known.isTornDown && !known.isBundled) checkOwner(caller, known);
    const error = known && !known.isTornDown && validatePrincipalUnchanged(known.info, info);
    // The outcome is reported on the stream: SUBSCRIBED, or ERROR if another subscription
    // supersedes this one.
    const noop = () => undefined;
    const onSubscribed = ({ id }: Framework) => audit.record(caller, toAuditEvent('SUBSCRIBE', id));
    if (error) throw new MesozooError('NOT_ALLOWED', error);
    frameworks.subscribe(
      description,
      caller,
      (framework) => stream.of(framework),
      onSubscribed,
      noop,
    );
  } catch (error) {
    if (!(error instanceof MesozooError)) throw error;
    if (error.code === 'NOT_ALLOWED') {
      const event = toAuditEvent('SUBSCRIBE', subscription.framework_info.id?.value ?? '');
      audit.record(caller, { ...event, denied: error.message });
    }
    // Frameworks abort after an ERROR event, so report overload as 503.
    if (error.code === 'TOO_MANY_REQUESTS') reply(textResponse(503, error.message));
    else
      stream.refuse(error.code === 'NO_FRAMEWORK' ? 'Framework has been removed' : error.message);
  }
}

/** Returns the stream of the calling framework, or an error response. */
function findStream(
  { leadership, caller }: CallerContext,
  call: Call,
  { headers, principal }: RoutedRequest,
): SchedulerStream | HttpResponse {
  const framework = leadership.kernel.frameworks.get(call.framework_id!.value as FrameworkId);
  if (framework === undefined || framework.isTornDown)
    return textResponse(400, 'Framework cannot be found');
  const { stream, info } = framework;
  if (framework.owner !== caller.name) {
    const denied = `Framework ${framework.id} belongs to ${framework.owner}`;
    leadership.kernel.audit.record(caller, {
      ...toAuditEvent(call.type!, framework.id),
      denied,
    });
    return textResponse(403, denied);
  }
  if (principal !== undefined && principal !== info.principal)
    return textResponse(400, formatPrincipalMismatch(principal, info.principal ?? ''));
  if (stream === undefined) return textResponse(403, 'Framework is not subscribed');
  if (!(stream instanceof SchedulerStream))
    return textResponse(403, 'Framework is not connected via HTTP');
  const streamId = headers.get(STREAM_ID);
  if (streamId === stream.id) return stream;
  return textResponse(
    400,
    streamId === undefined
      ? "All non-subscribe calls should include the 'Mesos-Stream-Id' header"
      : `The stream ID '${streamId}' included in this request didn't match the stream ID currently associated with framework ID ${framework.id}`,
  );
}

/**
 * Executes a call. The subscription may have ended while the call was throttled, so it is checked
 * again.
 */
function executeCall(context: CallerContext, call: Call, request: RoutedRequest): HttpResponse {
  const stream = findStream(context, call, request);
  if (!(stream instanceof SchedulerStream)) return stream;
  if (call.type === 'UNKNOWN') return statusResponse(501);
  const { kernel } = context.leadership;
  const { framework } = stream;
  stream.acknowledgements.flush();
  try {
    const internal = translateCall(kernel, framework, call, request.principal);
    if (internal !== undefined) kernel.calls.apply(framework, internal);
  } catch (error) {
    if (!(error instanceof MesozooError)) throw error;
    return textResponse(error.code === 'NOT_ALLOWED' ? 403 : 400, error.message);
  }
  if (AUDITED_CALLS.includes(call.type!))
    kernel.audit.record(context.caller, toAuditEvent(call.type!, framework.id));
  return emptyResponse(call.type === 'UPDATE_FRAMEWORK' ? 200 : 202);
}

/** Matches the audit event of the same call over NATS. */
function toAuditEvent(type: string, frameworkId: string): AuditEvent {
  return { action: 'framework.call', target: `${type} ${frameworkId}`, isFrequent: true };
}
