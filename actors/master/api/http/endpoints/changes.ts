/** The old endpoints by which operators change something: they read their forms, and do what the calls of v1 do. */
import { fromJson } from '../../../../../protocol/mesos/codec/json-reader.ts';
import { excerpt, parseJson } from '../../../../../protocol/mesos/codec/json-syntax.ts';
import { writeJson } from '../../../../../protocol/mesos/codec/json-writer.ts';
import type { Mesos, MessageName } from '../../../../../protocol/mesos/messages.ts';
import type { HttpAnswer } from '../../../../ports/actor.ts';
import type { Caller } from '../../../../shared/auth/caller.ts';
import { jsonAnswer, writtenJsonAnswer } from '../../../../shared/http/answers.ts';
import type { RoutedRequest } from '../../../../shared/http/routes.ts';
import type { Kernel } from '../../../leadership/kernel.ts';
import {
  maintenanceStatus,
  startMaintenance,
  stopMaintenance,
  updateSchedule,
} from '../operator/maintenance.ts';
import { tearDown } from '../operator/members.ts';
import { prefixed, refuse } from '../operator/refusals.ts';
import { createVolumes, destroyVolumes, reserve, unreserve } from '../operator/reservations.ts';
import { removeQuota, setQuota, updateWeights } from '../operator/roles.ts';
import { quotaView, weightsView } from '../views/roles.ts';

type Endpoint = (kernel: Kernel, request: RoutedRequest, caller: Caller) => HttpAnswer;

/** By path and method. GET only shows. */
export const changes: Readonly<Record<string, Readonly<Record<string, Endpoint>>>> = {
  '/weights': {
    GET: (kernel, request) => jsonAnswer(request, weightsView(kernel)),
    PUT: putWeights,
  },
  '/quota': { GET: showing('quota.QuotaStatus', quotaView), POST: postQuota, DELETE: deleteQuota },
  '/teardown': {
    POST: (kernel, request, caller) => tearDown(kernel, fieldOf(request, 'frameworkId'), caller),
  },
  '/reserve': {
    POST: (kernel, request) => reserve(kernel, callOf(request, 'resources'), request.principal),
  },
  '/unreserve': { POST: (kernel, request) => unreserve(kernel, callOf(request, 'resources')) },
  '/create-volumes': {
    POST: (kernel, request) => createVolumes(kernel, callOf(request, 'volumes'), request.principal),
  },
  '/destroy-volumes': {
    POST: (kernel, request) => destroyVolumes(kernel, callOf(request, 'volumes')),
  },
  '/maintenance/status': { GET: showing('maintenance.ClusterStatus', maintenanceStatus) },
  '/maintenance/schedule': {
    GET: showing('maintenance.Schedule', ({ schedule: { windows } }) => ({ windows })),
    POST: (kernel, request) =>
      updateSchedule(kernel, fromJson('maintenance.Schedule', objectIn(textOf(request)))),
  },
  '/machine/down': { POST: (kernel, request) => startMaintenance(kernel, machinesOf(request)) },
  '/machine/up': { POST: (kernel, request) => stopMaintenance(kernel, machinesOf(request)) },
};

function showing<Name extends MessageName>(
  name: Name,
  view: (kernel: Kernel) => NoInfer<Mesos<Name>>,
): Endpoint {
  return (kernel, request) => writtenJsonAnswer(request, writeJson(name, view(kernel)));
}

function putWeights(kernel: Kernel, request: RoutedRequest): HttpAnswer {
  const text = textOf(request);
  const list = prefixed(`Failed to parse update weights request JSON '${excerpt(text)}'`, () =>
    listIn(text),
  );
  const infos = prefixed(
    `Failed to convert weights JSON array to protobuf '${excerpt(text)}'`,
    () => list.map((item) => fromJson('WeightInfo', item)),
  );
  return updateWeights(kernel, infos);
}

function postQuota(kernel: Kernel, request: RoutedRequest): HttpAnswer {
  const text = textOf(request);
  const what = `set quota request JSON '${excerpt(text)}'`;
  const value = prefixed(`Failed to parse ${what}`, () => objectIn(text));
  const quota = prefixed(`Failed to validate ${what}`, () => fromJson('quota.QuotaRequest', value));
  return setQuota(kernel, quota);
}

function deleteQuota(kernel: Kernel, request: RoutedRequest): HttpAnswer {
  const path = `/master${request.path.slice(request.path.indexOf('/quota'))}`;
  const role = path.replace(/^\/master\/quota\/*/, '');
  if (role === '')
    refuse(
      `Failed to parse remove quota request for path '${path}': expected 3 tokens, found 2 tokens`,
    );
  return removeQuota(kernel, role, `Failed to remove quota for path '${path}'`);
}

function callOf(request: RoutedRequest, list: 'resources' | 'volumes') {
  const agent_id = { value: fieldOf(request, 'slaveId') };
  const entriesOf = (name: string) => {
    const text = fieldOf(request, name);
    return prefixed(`Error in parsing '${name}' query parameter in the request body`, () =>
      listIn(text).map((item) => fromJson('Resource', item)),
    );
  };
  const source = formOf(request).has('source') ? entriesOf('source') : undefined;
  return { agent_id, source, [list]: entriesOf(list) };
}

function machinesOf(request: RoutedRequest): readonly Mesos<'MachineID'>[] {
  return listIn(textOf(request)).map((item) => fromJson('MachineID', item));
}

function fieldOf(request: RoutedRequest, name: string): string {
  return (
    formOf(request).get(name) ?? refuse(`Missing '${name}' query parameter in the request body`)
  );
}

const textOf = ({ body }: RoutedRequest) => new TextDecoder().decode(body);
const formOf = (request: RoutedRequest) => new URLSearchParams(textOf(request));

const UNEXPECTED = 'Unexpected JSON type parsed';

function listIn(text: string): readonly unknown[] {
  const value = parseJson(text);
  return Array.isArray(value) ? value : refuse(UNEXPECTED);
}

function objectIn(text: string): unknown {
  const value = parseJson(text);
  return text.trimStart().startsWith('{') ? value : refuse(UNEXPECTED);
}
