/** `/api/v1/scheduler`: finds out which framework calls, and hands the call to the kernel. */
import { MesozooError } from '../../../../../protocol/core/errors.ts';
import type { FrameworkId } from '../../../../../protocol/core/ids.ts';
import type { Mesos } from '../../../../../protocol/mesos/messages.ts';
import type { HttpAnswer, HttpReply } from '../../../../ports/actor.ts';
import { emptyAnswer, statusAnswer, textAnswer } from '../../../../shared/http/answers.ts';
import { acceptedType, invalidCall, readCall } from '../../../../shared/http/calls.ts';
import type { RoutedRequest } from '../../../../shared/http/routes.ts';
import type { Deed } from '../../../auth/audit.ts';
import { AUDITED_CALLS } from '../../../auth/deeds.ts';
import { checkOwner } from '../../../frameworks/calls/rights.ts';
import type { Framework } from '../../../frameworks/framework.ts';
import type { AskedContext, LeaderPart } from '../contract.ts';
import { callProblem, translateCall } from './calls.ts';
import { otherPrincipal, principalProblem, readDescription } from './description.ts';
import { SchedulerStream } from './stream.ts';

type Call = Mesos<'scheduler.Call'>;

const STREAM_ID = 'mesos-stream-id';

export const schedulerApi: LeaderPart = {
  paths: ['/api/v1/scheduler'],
  open: (context) => ({
    handle: (request, reply, caller) => receive({ ...context, caller }, request, reply),
  }),
};

function receive(context: AskedContext, request: RoutedRequest, reply: HttpReply): void {
  const call = readCall('scheduler.Call', request, reply);
  if (call === undefined) return;
  const problem = callProblem(call, request.principal);
  if (problem !== undefined) reply(invalidCall('scheduler.Call', problem));
  else if (call.type === 'SUBSCRIBE') subscribe(context, call.subscribe!, request, reply);
  else if (call.type !== 'RECONCILE_OPERATIONS' || acceptedType(request, reply) !== undefined) {
    const stream = streamOf(context, call, request);
    if (!(stream instanceof SchedulerStream)) reply(stream);
    else if (call.type === 'ACKNOWLEDGE') {
      // Beside the budget: it costs less than the repeat that it spares.
      stream.acknowledgements.receive(call.acknowledge!);
      reply(emptyAnswer(202));
    } else if (!stream.inTurn(request.body.length, () => reply(answer(context, call, request))))
      reply(textAnswer(503, 'Too many calls of this framework wait: call less often'));
  }
}

function subscribe(
  context: AskedContext,
  subscription: Mesos<'scheduler.Call.Subscribe'>,
  request: RoutedRequest,
  reply: HttpReply,
): void {
  const mediaType = acceptedType(request, reply);
  if (mediaType === undefined) return;
  if (request.headers.has(STREAM_ID)) {
    reply(textAnswer(400, "Subscribe calls should not include the 'Mesos-Stream-Id' header"));
    return;
  }
  const { caller } = context;
  const { frameworks, budgets, audit } = context.term.kernel;
  const stream = new SchedulerStream(context, reply, mediaType);
  try {
    budgets.admit({ type: 'SUBSCRIBE' }, undefined);
    const description = readDescription(subscription, request.principal);
    const { framework_info: info } = description;
    const known = info.id && frameworks.get(info.id.value as FrameworkId);
    if (known && !known.isTornDown && !known.isBundled) checkOwner(caller, known);
    const problem = known && !known.isTornDown && principalProblem(known.info, info);
    // The stream tells how it goes on: SUBSCRIBED, or an ERROR where another one comes first.
    const nothing = () => undefined;
    const told = ({ id }: Framework) => audit.note(caller, deedOf('SUBSCRIBE', id));
    if (problem) throw new MesozooError('NOT_ALLOWED', problem);
    frameworks.subscribe(description, caller, (its) => stream.of(its), undefined, told, nothing);
  } catch (error) {
    if (!(error instanceof MesozooError)) throw error;
    if (error.code === 'NOT_ALLOWED') {
      const deed = deedOf('SUBSCRIBE', subscription.framework_info.id?.value ?? '');
      audit.note(caller, { ...deed, refused: error.message });
    }
    // After an ERROR frameworks give up.
    if (error.code === 'TOO_MANY_REQUESTS') reply(textAnswer(503, error.message));
    else
      stream.refuse(error.code === 'NO_FRAMEWORK' ? 'Framework has been removed' : error.message);
  }
}

/** Of the caller; or why the call is nobody's. */
function streamOf(
  { term, caller }: AskedContext,
  call: Call,
  { headers, principal }: RoutedRequest,
): SchedulerStream | HttpAnswer {
  const framework = term.kernel.frameworks.get(call.framework_id!.value as FrameworkId);
  if (framework === undefined || framework.isTornDown)
    return textAnswer(400, 'Framework cannot be found');
  const { stream, info } = framework;
  if (framework.owner !== caller.name) {
    const refused = `Framework ${framework.id} belongs to ${framework.owner}`;
    term.kernel.audit.note(caller, { ...deedOf(call.type!, framework.id), refused });
    return textAnswer(403, refused);
  }
  if (principal !== undefined && principal !== info.principal)
    return textAnswer(400, otherPrincipal(principal, info.principal ?? ''));
  if (stream === undefined) return textAnswer(403, 'Framework is not subscribed');
  if (!(stream instanceof SchedulerStream))
    return textAnswer(403, 'Framework is not connected via HTTP');
  const streamId = headers.get(STREAM_ID);
  if (streamId === stream.id) return stream;
  return textAnswer(
    400,
    streamId === undefined
      ? "All non-subscribe calls should include the 'Mesos-Stream-Id' header"
      : `The stream ID '${streamId}' included in this request didn't match the stream ID currently associated with framework ID ${framework.id}`,
  );
}

/** Carries it out. While it waited for its turn the subscription may have ended. */
function answer(context: AskedContext, call: Call, request: RoutedRequest): HttpAnswer {
  const stream = streamOf(context, call, request);
  if (!(stream instanceof SchedulerStream)) return stream;
  if (call.type === 'UNKNOWN') return statusAnswer(501);
  const { kernel } = context.term;
  const { framework } = stream;
  stream.acknowledgements.handOn();
  try {
    const ours = translateCall(kernel, framework, call, request.principal);
    if (ours !== undefined) kernel.calls.change(framework, ours);
  } catch (error) {
    if (!(error instanceof MesozooError)) throw error;
    return textAnswer(error.code === 'NOT_ALLOWED' ? 403 : 400, error.message);
  }
  if (AUDITED_CALLS.includes(call.type!))
    kernel.audit.note(context.caller, deedOf(call.type!, framework.id));
  return emptyAnswer(call.type === 'UPDATE_FRAMEWORK' ? 200 : 202);
}

/** As that of the same call over NATS. */
function deedOf(type: string, frameworkId: string): Deed {
  return { what: 'framework.call', target: `${type} ${frameworkId}`, isFrequent: true };
}
