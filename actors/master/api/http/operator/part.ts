/** All that the leader answers to operators: v1 and the old endpoints, which make their long answers in turn. */

import { demand } from '../../../../shared/auth/caller.ts';
import { methodNotAllowed } from '../../../../shared/http/answers.ts';
import type { RoutedRequest } from '../../../../shared/http/routes.ts';
import type { Deed } from '../../../auth/audit.ts';
import type { LeaderPart } from '../contract.ts';
import { changes } from '../endpoints/changes.ts';
import { readerOf, reads } from '../endpoints/reads.ts';
import { audited } from '../judging.ts';
import { Slices } from '../slices.ts';
import { sightOf } from '../views/withheld.ts';
import { OperatorApi } from './api.ts';

/** Of a form, in the audit. */
const TOLD_BYTES = 200;

export const operatorPart: LeaderPart = {
  paths: ['/api/v1', ...Object.keys(reads), ...Object.keys(changes)],
  open(context) {
    const { kernel } = context.term;
    const slices = new Slices(kernel.clock, () => kernel.chronicle.counts.add('answers shared'));
    const api = new OperatorApi(context, slices);
    return {
      handle(request, reply, caller) {
        const { route, method } = request;
        const methods = changes[route];
        const endpoint = methods?.[method];
        if (route in reads)
          readerOf({ ...context, caller }, slices, sightOf(caller))(reads[route]!, request, reply);
        else if (methods === undefined) api.handle(request, reply, caller);
        else if (endpoint === undefined) reply(methodNotAllowed(Object.keys(methods), method));
        else if (method === 'GET') reply(endpoint(kernel, request, caller));
        else
          reply(
            audited(kernel.audit, caller, deedOf(request), () => {
              // Whose framework it is decides there.
              if (route !== '/teardown') demand(caller, 'operate');
              return endpoint(kernel, request, caller);
            }),
          );
      },
      end() {
        slices.end();
        api.events.end();
      },
    };
  },
};

function deedOf({ method, path, route, body }: RoutedRequest): Deed {
  const target = new TextDecoder().decode(body.subarray(0, TOLD_BYTES)) || path;
  return { what: `mesos.${method} ${route}`, target, isFrequent: route === '/teardown' };
}
