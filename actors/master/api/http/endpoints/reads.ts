/** The read-only legacy (pre-v1) endpoints. Tools call them with any HTTP method. */

import type { HttpReply } from '#actors/ports/actor.ts';
import { checkTimeout, processRoutes } from '#actors/shared/http/process-routes.ts';
import {
  jsonResponse,
  serializedJsonResponse,
  textResponse,
} from '#actors/shared/http/responses.ts';
import type { Handler, Route, RoutedRequest } from '#actors/shared/http/routes.ts';
import {
  LazyMessage,
  type Steps,
  writeLazyMessage,
} from '#protocol/mesos/codec/incremental-writer.ts';
import { describeOrigin } from '../core/authorization.ts';
import type { CallerContext, MasterContext } from '../core/context.ts';
import { ResponseSlicer } from '../core/response-slicer.ts';
import { flagsView } from '../views/flags.ts';
import { metricsView } from '../views/metrics.ts';
import { rolesView } from '../views/roles.ts';
import { frameworks, type Query, slaves, state, stateSummary } from './state.ts';
import { tasks } from './tasks.ts';

type Read<Context> = readonly [
  view: (context: Context, query: Query) => Steps<LazyMessage>,
  ...parameters: string[],
];

/**
 * Keyed by path. Query parameters that are not listed, such as cache busters, do not prevent
 * requests from sharing a response.
 */
export const reads: Readonly<Record<string, Read<CallerContext>>> = {
  '/state': [state],
  '/state-summary': [stateSummary],
  '/slaves': [slaves, 'slave_id'],
  '/frameworks': [frameworks, 'framework_id'],
  '/tasks': [tasks, 'framework_id', 'task_id', 'order', 'offset', 'limit'],
  '/roles': [({ leadership }) => rolesView(leadership.kernel)],
};

/** Only requests with the same `viewKey` share a response. */
export function createReader<Context>(context: Context, slicer: ResponseSlicer, viewKey = '') {
  return ([view, ...parameters]: Read<Context>, request: RoutedRequest, reply: HttpReply) => {
    const query = Object.fromEntries(parameters.map((name) => [name, request.query.get(name)]));
    function* write() {
      return yield* writeLazyMessage(yield* view(context, query));
    }
    const key = request.route + JSON.stringify(query) + viewKey;
    slicer.make(key, write(), (json) => reply(serializedJsonResponse(request, json)), reply);
  };
}

/** The routes that every master serves itself, leader or standby. */
export function createLocalRoutes(
  context: MasterContext,
  isOperator: (owner: string) => boolean,
): readonly Route[] {
  const read = createReader(context, new ResponseSlicer(context.ports.clock));
  const global = (path: string, handle: Handler): Route => ({ path, isGlobal: true, handle });
  return [
    ...processRoutes(context.ports.ownProcess).map((route) =>
      route.path === '/logging/toggle' ? restrictToOperators(route, context, isOperator) : route,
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
      handle: (request, reply) => reply(jsonResponse(request, { flags: flagsView(context) })),
    },
    global('/whoami', (request, reply) => reply(jsonResponse(request, { owner: request.owner }))),
    global('/files/debug', (request, reply) => reply(jsonResponse(request, {}))),
    ...['browse', 'read', 'download'].map((name) => global(`/files/${name}`, noFile)),
  ];
}

/** Also works on a standby master, which knows the operators but has no audit log. */
function restrictToOperators(
  route: Route,
  { servingLeadership }: MasterContext,
  isOperator: (owner: string) => boolean,
): Route {
  const handle: Handler = (request, reply) => {
    const { method, owner, query } = request;
    if (method !== 'POST') return route.handle(request, reply);
    const denied = isOperator(owner) ? undefined : `permission denied: ${owner} is not an operator`;
    const event = {
      action: `mesos.POST ${route.path}`,
      target: `level=${query.get('level')}`,
      denied,
    };
    servingLeadership()?.kernel.audit.record({ name: owner, from: describeOrigin(request) }, event);
    if (denied === undefined) route.handle(request, reply);
    else reply(textResponse(403, denied));
  };
  return { ...route, handle };
}

function* metrics(context: MasterContext): Steps<LazyMessage> {
  return new LazyMessage(yield* metricsView(context));
}

const noFile: Handler = ({ query }, reply) =>
  reply(
    query.get('path')
      ? textResponse(404, '')
      : textResponse(400, "Expecting 'path=value' in query.\n"),
  );
