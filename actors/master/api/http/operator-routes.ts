/**
 * The leader's operator routes: the v1 API and the legacy endpoints. They share one time slicer for
 * large responses.
 */

import { requirePermission } from '#actors/shared/auth/caller.ts';
import { methodNotAllowed } from '#actors/shared/http/responses.ts';
import type { RoutedRequest } from '#actors/shared/http/routes.ts';
import type { AuditEvent } from '../../auth/audit-log.ts';
import { runAudited } from './core/authorization.ts';
import type { LeaderRoutes } from './core/context.ts';
import { ResponseSlicer } from './core/response-slicer.ts';
import { mutations } from './endpoints/mutations.ts';
import { createReader, reads } from './endpoints/reads.ts';
import { OperatorApi } from './operator/api.ts';
import { getViewKey } from './views/redaction.ts';

/** How much of a request body the audit log records. */
const AUDITED_BODY_BYTES = 200;

export const operatorRoutes: LeaderRoutes = {
  paths: ['/api/v1', ...Object.keys(reads), ...Object.keys(mutations)],
  open(context) {
    const { kernel } = context.leadership;
    const slicer = new ResponseSlicer(kernel.clock, () =>
      kernel.eventBus.counts.add('answers shared'),
    );
    const api = new OperatorApi(context, slicer);
    return {
      handle(request, reply, caller) {
        const { route, method } = request;
        const methods = mutations[route];
        const endpoint = methods?.[method];
        if (route in reads)
          createReader({ ...context, caller }, slicer, getViewKey(caller))(
            reads[route]!,
            request,
            reply,
          );
        else if (methods === undefined) api.handle(request, reply, caller);
        else if (endpoint === undefined) reply(methodNotAllowed(Object.keys(methods), method));
        else if (method === 'GET') reply(endpoint(kernel, request, caller));
        else
          reply(
            runAudited(kernel.audit, caller, toAuditEvent(request), () => {
              // `/teardown` is authorized by the framework's owner.
              if (route !== '/teardown') requirePermission(caller, 'operate');
              return endpoint(kernel, request, caller);
            }),
          );
      },
    };
  },
};

function toAuditEvent({ method, path, route, body }: RoutedRequest): AuditEvent {
  const target = new TextDecoder().decode(body.subarray(0, AUDITED_BODY_BYTES)) || path;
  return { action: `mesos.${method} ${route}`, target, isFrequent: route === '/teardown' };
}
