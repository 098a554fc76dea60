/** Prometheus' HTTP service discovery: one target for each ready instance that has a port. */

import type { HttpResponse } from '#actors/ports/actor.ts';
import { jsonResponse, methodNotAllowed, textResponse } from '#actors/shared/http/responses.ts';
import type { RoutedRequest } from '#actors/shared/http/routes.ts';
import { type CatalogEntry, formatHostPort, getNamedPort } from '#protocol/services/catalog.ts';
import { portNamePattern } from '#protocol/services/ports.ts';
import { serviceNamePattern } from '#protocol/services/spec/names.ts';
import type { LeaderRoutes } from '../core/context.ts';

export const prometheusDiscovery: LeaderRoutes = {
  paths: ['/services/prometheus'],
  open: ({ leadership: { kernel } }) => ({
    handle(request, reply) {
      // Prometheus would drop the targets of the services that a new leader has yet to publish.
      // The timer starts the turn that sends the reply.
      kernel.catalog.afterComplete(() =>
        kernel.clock.after(0, () => reply(listTargets(kernel.catalog.list(), request))),
      );
    },
  }),
};

/** A service that does not exist has no targets: after an error, Prometheus would keep the old ones. */
export function listTargets(
  catalog: readonly CatalogEntry[],
  request: Pick<RoutedRequest, 'method' | 'query'>,
): HttpResponse {
  if (request.method !== 'GET') return methodNotAllowed(['GET'], request.method);
  const { service, port = 'PORT0', ...others } = Object.fromEntries(request.query);
  const [unknown] = Object.keys(others);
  if (unknown !== undefined)
    return textResponse(400, `Unknown parameter '${unknown}': use 'service' or 'port'`);
  if (service !== undefined && !serviceNamePattern.test(service))
    return textResponse(400, "Expecting 'service' to be the name of one service");
  if (!/^PORT[0-7]$/.test(port) && !portNamePattern.test(port))
    return textResponse(400, "Expecting 'port' to be the name of a port, or one of PORT0 to PORT7");
  const entries = catalog.filter(({ name }) => service === undefined || name === service);
  const groups = entries.flatMap((entry) => toTargetGroups(entry, port));
  return jsonResponse(request, groups);
}

function toTargetGroups(entry: CatalogEntry, portName: string) {
  return entry.endpoints.flatMap((endpoint) => {
    const { id, index, version, address, ports } = endpoint;
    const port = portName.startsWith('PORT')
      ? ports[Number(portName.at(-1))]
      : getNamedPort(entry, endpoint, portName);
    if (port === undefined) return [];
    return {
      targets: [formatHostPort(address, port)],
      labels: {
        service: entry.name,
        __meta_mesozoo_index: `${index}`,
        __meta_mesozoo_version: `${version}`,
        __meta_mesozoo_task_id: id,
      },
    };
  });
}
