/** The old endpoints that only show something. Tools call them with any method. */
import { Long, type Steps, writeLong } from '../../../../../protocol/mesos/codec/long-messages.ts';
import type { HttpReply } from '../../../../ports/actor.ts';
import { jsonAnswer, textAnswer, writtenJsonAnswer } from '../../../../shared/http/answers.ts';
import { checkTimeout, processRoutes } from '../../../../shared/http/process.ts';
import type { Handler, Route, RoutedRequest } from '../../../../shared/http/routes.ts';
import type { AskedContext, MasterContext } from '../contract.ts';
import { placeOf } from '../judging.ts';
import { Slices } from '../slices.ts';
import { flagsView } from '../views/flags.ts';
import { metricsView } from '../views/metrics.ts';
import { rolesView } from '../views/roles.ts';
import { frameworks, type Query, slaves, state, stateSummary } from './state.ts';
import { tasks } from './tasks.ts';

type Read<Context> = readonly [
  view: (context: Context, query: Query) => Steps<Long>,
  ...parameters: string[],
];

/** By path. Other parameters, as those against caches, keep nobody from sharing an answer. */
export const reads: Readonly<Record<string, Read<AskedContext>>> = {
  '/state': [state],
  '/state-summary': [stateSummary],
  '/slaves': [slaves, 'slave_id'],
  '/frameworks': [frameworks, 'framework_id'],
  '/tasks': [tasks, 'framework_id', 'task_id', 'order', 'offset', 'limit'],
  '/roles': [({ term }) => rolesView(term.kernel)],
};

/** Only those of the same `sight` share an answer. */
export function readerOf<Context>(context: Context, slices: Slices, sight = '') {
  return ([view, ...parameters]: Read<Context>, request: RoutedRequest, reply: HttpReply) => {
    const query = Object.fromEntries(parameters.map((name) => [name, request.query.get(name)]));
    function* write() {
      return yield* writeLong(yield* view(context, query));
    }
    const key = request.route + JSON.stringify(query) + sight;
    slices.make(key, write(), (json) => reply(writtenJsonAnswer(request, json)), reply);
  };
}

/** What a master answers itself, whether it leads or not. */
export function ownRoutes(
  context: MasterContext,
  isOperator: (owner: string) => boolean,
): readonly Route[] {
  const read = readerOf(context, new Slices(context.ports.clock));
  const global = (path: string, handle: Handler): Route => ({ path, isGlobal: true, handle });
  return [
    ...processRoutes(context.ports.ownProcess).map((route) =>
      route.path === '/logging/toggle' ? changedByOperators(route, context, isOperator) : route,
    ),
    {
      path: '/metrics/snapshot',
      handle: (request, reply) => {
        checkTimeout(request);
        read([metrics], request, reply);
      },
    },
    {
      path: '/flags',
      handle: (request, reply) => reply(jsonAnswer(request, { flags: flagsView(context) })),
    },
    global('/whoami', (request, reply) => reply(jsonAnswer(request, { owner: request.owner }))),
    global('/files/debug', (request, reply) => reply(jsonAnswer(request, {}))),
    ...['browse', 'read', 'download'].map((name) => global(`/files/${name}`, noFile)),
  ];
}

/** Also at a master that does not lead, which knows who is an operator, and keeps no audit. */
function changedByOperators(
  route: Route,
  { servingTerm }: MasterContext,
  isOperator: (owner: string) => boolean,
): Route {
  const handle: Handler = (request, reply) => {
    const { method, owner, query } = request;
    if (method !== 'POST') return route.handle(request, reply);
    const refused = isOperator(owner) ? undefined : `${owner} is no operator`;
    const deed = {
      what: `mesos.POST ${route.path}`,
      target: `level=${query.get('level')}`,
      refused,
    };
    servingTerm()?.kernel.audit.note({ name: owner, from: placeOf(request) }, deed);
    if (refused === undefined) route.handle(request, reply);
    else reply(textAnswer(403, refused));
  };
  return { ...route, handle };
}

function* metrics(context: MasterContext): Steps<Long> {
  return new Long(yield* metricsView(context));
}

const noFile: Handler = ({ query }, reply) =>
  reply(
    query.get('path') ? textAnswer(404, '') : textAnswer(400, "Expecting 'path=value' in query.\n"),
  );
