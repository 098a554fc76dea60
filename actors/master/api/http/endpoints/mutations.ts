/**
 * The legacy (pre-v1) endpoints that change state. They parse their own request formats and share
 * the code of the v1 calls.
 */

import type { Kernel } from '#actors/master/kernel/kernel.ts';
import type { HttpResponse } from '#actors/ports/actor.ts';
import type { Caller } from '#actors/shared/auth/caller.ts';
import { jsonResponse, serializedJsonResponse } from '#actors/shared/http/responses.ts';
import type { RoutedRequest } from '#actors/shared/http/routes.ts';
import { fromJson } from '#protocol/mesos/codec/json-reader.ts';
import { excerpt, parseJson } from '#protocol/mesos/codec/json-syntax.ts';
import { writeJson } from '#protocol/mesos/codec/json-writer.ts';
import type { Mesos, MessageName } from '#protocol/mesos/messages.ts';
import { tearDown } from '../operator/decommission.ts';
import { reject, withErrorPrefix } from '../operator/errors.ts';
import {
  maintenanceStatus,
  startMaintenance,
  stopMaintenance,
  updateSchedule,
} from '../operator/maintenance.ts';
import { createVolumes, destroyVolumes, reserve, unreserve } from '../operator/reservations.ts';
import { removeQuota, setQuota, updateWeights } from '../operator/roles.ts';
import { quotaView, weightsView } from '../views/roles.ts';

type Endpoint = (kernel: Kernel, request: RoutedRequest, caller: Caller) => HttpResponse;

/** Keyed by path and method. GET is read-only. */
export const mutations: Readonly<Record<string, Readonly<Record<string, Endpoint>>>> = {
  '/weights': {
    GET: (kernel, request) => jsonResponse(request, weightsView(kernel)),
    PUT: putWeights,
  },
  '/quota': {
    GET: serveView('quota.QuotaStatus', quotaView),
    POST: postQuota,
    DELETE: deleteQuota,
  },
  '/teardown': {
    POST: (kernel, request, caller) =>
      tearDown(kernel, requireField(request, 'frameworkId'), caller),
  },
  '/reserve': {
    POST: (kernel, request) => reserve(kernel, parseCall(request, 'resources'), request.principal),
  },
  '/unreserve': { POST: (kernel, request) => unreserve(kernel, parseCall(request, 'resources')) },
  '/create-volumes': {
    POST: (kernel, request) =>
      createVolumes(kernel, parseCall(request, 'volumes'), request.principal),
  },
  '/destroy-volumes': {
    POST: (kernel, request) => destroyVolumes(kernel, parseCall(request, 'volumes')),
  },
  '/maintenance/status': { GET: serveView('maintenance.ClusterStatus', maintenanceStatus) },
  '/maintenance/schedule': {
    GET: serveView('maintenance.Schedule', ({ schedule: { windows } }) => ({ windows })),
    POST: (kernel, request) =>
      updateSchedule(kernel, fromJson('maintenance.Schedule', parseObject(readBody(request)))),
  },
  '/machine/down': { POST: (kernel, request) => startMaintenance(kernel, parseMachines(request)) },
  '/machine/up': { POST: (kernel, request) => stopMaintenance(kernel, parseMachines(request)) },
};

function serveView<Name extends MessageName>(
  name: Name,
  view: (kernel: Kernel) => NoInfer<Mesos<Name>>,
): Endpoint {
  return (kernel, request) => serializedJsonResponse(request, writeJson(name, view(kernel)));
}

function putWeights(kernel: Kernel, request: RoutedRequest): HttpResponse {
  const text = readBody(request);
  const list = withErrorPrefix(
    `Failed to parse update weights request JSON '${excerpt(text)}'`,
    () => parseArray(text),
  );
  const infos = withErrorPrefix(
    `Failed to convert weights JSON array to protobuf '${excerpt(text)}'`,
    () => list.map((item) => fromJson('WeightInfo', item)),
  );
  return updateWeights(kernel, infos);
}

function postQuota(kernel: Kernel, request: RoutedRequest): HttpResponse {
  const text = readBody(request);
  const subject = `set quota request JSON '${excerpt(text)}'`;
  const value = withErrorPrefix(`Failed to parse ${subject}`, () => parseObject(text));
  const quota = withErrorPrefix(`Failed to validate ${subject}`, () =>
    fromJson('quota.QuotaRequest', value),
  );
  return setQuota(kernel, quota);
}

function deleteQuota(kernel: Kernel, request: RoutedRequest): HttpResponse {
  const path = `/master${request.path.slice(request.path.indexOf('/quota'))}`;
  const role = path.replace(/^\/master\/quota\/*/, '');
  if (role === '')
    reject(
      `Failed to parse remove quota request for path '${path}': expected 3 tokens, found 2 tokens`,
    );
  return removeQuota(kernel, role, `Failed to remove quota for path '${path}'`);
}

function parseCall(request: RoutedRequest, list: 'resources' | 'volumes') {
  const agent_id = { value: requireField(request, 'slaveId') };
  const parseResources = (name: string) => {
    const text = requireField(request, name);
    return withErrorPrefix(`Error in parsing '${name}' query parameter in the request body`, () =>
      parseArray(text).map((item) => fromJson('Resource', item)),
    );
  };
  const source = parseForm(request).has('source') ? parseResources('source') : undefined;
  return { agent_id, source, [list]: parseResources(list) };
}

function parseMachines(request: RoutedRequest): readonly Mesos<'MachineID'>[] {
  return parseArray(readBody(request)).map((item) => fromJson('MachineID', item));
}

function requireField(request: RoutedRequest, name: string): string {
  return (
    parseForm(request).get(name) ?? reject(`Missing '${name}' query parameter in the request body`)
  );
}

const readBody = ({ body }: RoutedRequest) => new TextDecoder().decode(body);
const parseForm = (request: RoutedRequest) => new URLSearchParams(readBody(request));

const UNEXPECTED = 'Unexpected JSON type parsed';

function parseArray(text: string): readonly unknown[] {
  const value = parseJson(text);
  return Array.isArray(value) ? value : reject(UNEXPECTED);
}

function parseObject(text: string): unknown {
  const value = parseJson(text);
  return text.trimStart().startsWith('{') ? value : reject(UNEXPECTED);
}
