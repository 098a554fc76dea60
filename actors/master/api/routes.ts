/** What the leading master answers beside what its bundled frameworks answer. */
import { z } from 'zod';
import { statsRequest } from '../../../protocol/agents/inside-api.ts';
import { inboxPrefixOf, LOCAL_USER } from '../../../protocol/auth/owners.ts';
import type { ClusterState } from '../../../protocol/cluster/cluster-api.ts';
import { MesozooError } from '../../../protocol/core/errors.ts';
import { limits } from '../../../protocol/core/limits.ts';
import { type FrameworkCall, frameworkCall } from '../../../protocol/frameworks/framework-api.ts';
import { isInbox, type Subjects, subjectsOf } from '../../../protocol/nats/subjects.ts';
import type { Caller } from '../../shared/auth/caller.ts';
import type { Respond, Route } from '../../shared/scheduler/bundled.ts';
import type { EventStream } from '../frameworks/event-stream.ts';
import type { Framework } from '../frameworks/framework.ts';
import type { Term } from '../leadership/term.ts';
import { NatsStream } from './nats-stream.ts';
import { statsOf } from './relay/stats.ts';

/** Of the endpoints that ask about the cluster. */
const common = { service: 'mesozoo-cluster', bytesMax: limits.taskRequestBytes } as const;

export function routesOf(term: Term, subjects: Subjects): readonly Route[] {
  return [
    {
      service: 'mesozoo-frameworks',
      bytesMax: limits.frameworkCallBytes,
      name: 'call',
      subject: subjects.frameworkCall(),
      description: "A call of a framework, in Mesos' form.",
      schema: frameworkCall,
      admitCaller: (reply) => term.kernel.budgets.admitCaller(reply),
      admit: (call, reply) => term.kernel.budgets.admit(call, reply),
      handle: ((
        call: FrameworkCall,
        respond: Respond,
        refuse: (error: MesozooError) => void,
        caller: Caller,
      ) =>
        call.type === 'SUBSCRIBE'
          ? subscribe(term, call, caller, respond, refuse)
          : term.kernel.calls.carryOut(
              term.kernel.frameworks.ofCall(call.framework_id.value, call.stream_id, caller),
              call,
              respond,
              refuse,
            )) as never,
      refused: (_, error) => {
        // Of those there may be very many.
        if (error.code === 'TOO_MANY_REQUESTS') return;
        term.kernel.log.info('call of a framework without a reply subject refused', {
          error: error.message,
        });
      },
    },
    {
      ...common,
      name: 'state',
      subject: subjects.clusterState(),
      description: 'Agents, masters, coords, frameworks and counts of tasks.',
      schema: z.strictObject({}),
      handle: ((_: unknown, respond: (value: ClusterState) => void) =>
        term.kernel.coords.ask((coords) => respond({ ...term.clusterState(), coords }))) as never,
    },
    {
      ...common,
      service: 'mesozoo-tasks',
      name: 'stats',
      subject: subjects.task('stats'),
      description: 'What running tasks use.',
      schema: statsRequest,
      handle: (request, respond) => respond(statsOf(term.kernel.agents, request)),
    },
    {
      ...common,
      name: 'metrics',
      subject: subjects.metrics(),
      description: 'RAR, TSD, RU, TSR and counters.',
      schema: z.strictObject({}),
      handle: ((_: unknown, respond: (value: unknown) => void) => respond(term.metrics())) as never,
    },
  ];
}

/** Throws BAD_REQUEST, NO_FRAMEWORK, NOT_ALLOWED, NOT_SUBSCRIBED, TOO_MANY_REQUESTS; later refuses with FAILED_OVER. */
function subscribe(
  term: Term,
  call: Extract<FrameworkCall, { type: 'SUBSCRIBE' }>,
  caller: Caller,
  respond: Respond,
  superseded: (error: MesozooError) => void,
): void {
  if (!isInbox(call.events))
    throw new MesozooError(
      'BAD_REQUEST',
      `the field "events" is no inbox: ${JSON.stringify(call.events)}`,
    );
  const isUser = caller.name !== LOCAL_USER;
  if (isUser && !call.events.startsWith(`${inboxPrefixOf(caller.name)}.`))
    throw new MesozooError(
      'NOT_ALLOWED',
      `the field "events" is no inbox of ${caller.name}: those begin with ${inboxPrefixOf(caller.name)}`,
    );
  const answer = (framework: Framework, stream: EventStream) =>
    respond({ framework_id: { value: framework.id }, stream_id: stream.id });
  const { subscriptions } = term.kernel.frameworks;
  const earlier = subscriptions.find(call.events);
  if (earlier !== undefined) {
    if (earlier.framework.stream !== earlier.stream)
      throw new MesozooError(
        'NOT_SUBSCRIBED',
        'the subscription with this inbox is over: another one needs an inbox of its own',
      );
    answer(earlier.framework, earlier.stream);
    return;
  }
  if (subscriptions.isOvertaken(call.events))
    throw new MesozooError('NOT_SUBSCRIBED', 'the same instance has subscribed again since');
  const info = call.subscribe.framework_info;
  const id = call.framework_id ?? info.id;
  term.kernel.frameworks.subscribe(
    { ...call.subscribe, framework_info: { ...info, id } },
    caller,
    (framework) => {
      const streamId = Buffer.from(term.kernel.random.bytes(16)).toString('hex');
      const stream = new NatsStream({
        clock: term.kernel.clock,
        transport: term.kernel.transport,
        log: term.kernel.log,
        afterwards: (effect) => term.kernel.writes.afterwards(effect),
        isHeard: () => term.kernel.isHeard(),
        id: streamId,
        inbox: call.events,
        // A user may not answer into any inbox: he could speak with another's voice.
        pulse: isUser
          ? subjectsOf(term.kernel.cluster, caller.name).frameworkAlive(streamId)
          : undefined,
        form: respond.form,
      });
      subscriptions.add(call.events, { framework, stream });
      return stream;
    },
    undefined,
    (framework) => answer(framework, framework.stream!),
    superseded,
  );
}
