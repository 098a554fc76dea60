/**
 * Fuzzes the operator API with mutated calls: no actor crashes, and a rejected call changes
 * nothing.
 */
import { expect, test } from 'vitest';
import { fromJson } from '#protocol/mesos/codec/json-reader.ts';
import { SeededRandom } from '#simulation/core/random.ts';
import { scaleCases } from '../../long-form.ts';
import type { Json, Request } from '../http-response.ts';
import { mutate, type Pick } from '../mutation.ts';
import { failOver, HttpFramework, launch, scalars, task } from '../scheduler/frameworks.ts';
import { cpus, machines, path, reserved, schedule, startOperatorCluster, volume } from './calls.ts';

const CALLS = 400;

function buildValidCalls(agent_id: Json, pick: Pick): Record<string, object> {
  const ranges = { range: [{ begin: 31_000, end: 31_001 }] };
  const ports = { name: 'ports', type: 'RANGES', ranges, role: 'web', reservation: {} };
  const resources = pick([reserved({ cpus: 0.1, disk: 30 }), reserved({ disk: 20 }), [ports]]);
  const one = volume(pick([10, 10, 20]), pick(['a', 'b']));
  const role = pick(['web', 'other']);
  if (pick([true, false]))
    return {
      RESERVE_RESOURCES: { agent_id, resources, source: pick([undefined, undefined, resources]) },
      UNRESERVE_RESOURCES: { agent_id, resources },
      CREATE_VOLUMES: { agent_id, volumes: [one] },
      DESTROY_VOLUMES: { agent_id, volumes: [one] },
      GROW_VOLUME: { agent_id, volume: one, addition: reserved({ disk: 10 })[0] },
      SHRINK_VOLUME: { agent_id, volume: one, subtract: { value: 10 } },
      STOP_MAINTENANCE: { machines },
      REACTIVATE_AGENT: { agent_id },
    };
  return {
    UPDATE_WEIGHTS: { weight_infos: [{ role, weight: 2 }] },
    UPDATE_QUOTA: {
      force: pick([true, false]),
      quota_configs: [{ role, guarantees: cpus(1), limits: cpus(2) }],
    },
    SET_QUOTA: {
      quota_request: { role, force: pick([true, false]), guarantee: scalars({ mem: 512 }) },
    },
    REMOVE_QUOTA: { role },
    UPDATE_MAINTENANCE_SCHEDULE: { schedule: pick([schedule, {}]) },
    START_MAINTENANCE: { machines },
    DRAIN_AGENT: { agent_id, max_grace_period: { seconds: 1, nanos: 1 } },
    DEACTIVATE_AGENT: { agent_id },
    MARK_AGENT_GONE: { agent_id: { value: 'none' } },
    TEARDOWN: { framework_id: { value: 'none' } },
    SET_LOGGING_LEVEL: { level: 1, duration: { nanoseconds: 1 } },
    GET_METRICS: { timeout: { nanoseconds: 1 } },
  };
}

function buildRequests(type: string, payload: Json): Request[] {
  const form = (name: string) =>
    `slaveId=${payload.agent_id?.value}&${name}=${JSON.stringify(payload[name])}`;
  const legacy: Record<string, Request> = {
    RESERVE_RESOURCES: { path: '/reserve', body: form('resources') },
    UNRESERVE_RESOURCES: { path: '/unreserve', body: form('resources') },
    CREATE_VOLUMES: { path: '/create-volumes', body: form('volumes') },
    DESTROY_VOLUMES: { path: '/destroy-volumes', body: form('volumes') },
    UPDATE_WEIGHTS: { method: 'PUT', path: '/weights', body: payload.weight_infos },
    SET_QUOTA: { path: '/quota', body: payload.quota_request },
    UPDATE_MAINTENANCE_SCHEDULE: { path: '/maintenance/schedule', body: payload.schedule },
    START_MAINTENANCE: { path: '/machine/down', body: payload.machines },
  };
  return [{ path, body: { type, [type.toLowerCase()]: payload } }, legacy[type] ?? []].flat();
}

test.each(scaleCases([1, 2]))(
  'seed %i: no call crashes the master, and the settings survive a failover',
  (seed) => {
    const random = new SeededRandom(seed);
    const pick: Pick = (items) => items[random.below(items.length)]!;
    const { cluster, get, call, agent_id } = startOperatorCluster({
      master: { policy: seed % 2 ? 'drf' : 'capacity' },
    });
    const [stream, web] = [call('SUBSCRIBE'), new HttpFramework(cluster, 'web')];
    const settings = () => [
      ...[new Set(get('/weights')), new Set(get('/quota').configs), get('/maintenance/schedule')],
      get('/slaves').slaves.map((agent: Json) => [
        agent.deactivated,
        agent.reserved_resources_full,
      ]),
    ];
    const statuses = new Set<number>();
    let before = settings();
    for (let count = 0; count < CALLS; count++) {
      const [type, payload] = pick(Object.entries(buildValidCalls(agent_id, pick)));
      const request = pick(
        buildRequests(type, pick([true, true, false]) ? mutate(payload, pick) : payload),
      );
      const status = cluster.request(request).status!;
      statuses.add(status);
      web.run(status < 400 ? 300 : 0);
      if (status < 400) before = settings();
      else expect(settings(), JSON.stringify(request)).toEqual(before);
      if (count % 20 !== 0) continue;
      const more = { resources: web.offers[0]?.resources, command: { value: 'sleep 2' } };
      web.accept(web.offers, launch(task(`t${count}`, { agent_id }, more)));
      for (const read of ['GET_STATE', 'GET_ROLES']) fromJson('master.Response', call(read).json);
      cluster.leader.process.actor!.invariants();
    }
    expect([...statuses].sort()).toEqual([200, 202, 400, 404, 409]);
    for (const event of stream.events()) fromJson('master.Event', event);
    failOver(cluster);
    expect(settings()).toEqual(before);
  },
);
