/** Fuzzes the scheduler API with mutated calls: no actor crashes, and no resources leak. */

import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { encodeMessage, PROTOBUF_TYPE } from '#protocol/mesos/codec/codec.ts';
import { fromJson } from '#protocol/mesos/codec/json-reader.ts';
import { SeededRandom } from '#simulation/core/random.ts';
import type { Json } from '../http-response.ts';
import { mutate, type Pick } from '../mutation.ts';
import { VirtualCluster } from '../virtual-cluster.ts';
import {
  failOver,
  group,
  HttpFramework,
  launch,
  path,
  scalars,
  submit,
  task,
} from './frameworks.ts';

const CALLS = 250;

function buildOperations(offer: Json, pick: Pick, name: () => string): Json[] {
  const labels = { labels: [{ key: 'k', value: 'v' }] };
  const reservations = [{ type: 'DYNAMIC', role: 'web', principal: 'p', labels }];
  const resources = scalars({ cpus: 0.1, disk: 10 }, { reservations });
  const disk = {
    persistence: { id: pick(['a', 'b']) },
    volume: { container_path: 'data', mode: 'RW' },
  };
  const volumes = scalars({ disk: 10 }, { reservations, disk });
  const time = { nanoseconds: 1e9 };
  const ports = {
    name: 'ports',
    type: 'RANGES',
    ranges: { range: [{ begin: 31_000, end: 31_001 }] },
  };
  const command = { value: 'sleep 1', environment: { variables: [{ name: 'A', value: 'b' }] } };
  const buildTask = () =>
    task(name(), offer, {
      command,
      resources: scalars({ cpus: 0.1, mem: 32 }),
      ...pick([
        { labels, data: 'aGk=', kill_policy: { grace_period: time }, max_completion_time: time },
        { resources: pick([resources, volumes, [ports], offer.resources]) },
        { limits: { cpus: { value: 1 }, mem: { value: 64 } } },
        { health_check: { type: 'COMMAND', command, delay_seconds: 0, interval_seconds: 1 } },
        {
          container: {
            type: 'MESOS',
            volumes: [{ mode: 'RW', container_path: 'a', host_path: '/a' }],
          },
        },
        { command: undefined, executor: { executor_id: { value: name() }, command } },
      ]),
    });
  const id = { value: name() };
  return [
    launch(buildTask(), buildTask()),
    group([buildTask(), buildTask()]),
    { type: 'RESERVE', reserve: { resources } },
    { type: 'UNRESERVE', id, unreserve: { resources } },
    { type: 'CREATE', id, create: { volumes } },
    { type: 'DESTROY', destroy: { volumes } },
  ];
}

function buildValidCall(framework: HttpFramework, pick: Pick): Json {
  const offer = framework.received('OFFERS').at(-1).offers[0];
  const name = () => pick([...'abcdefghijklmnopqrstuvwxyz']);
  const filters = { refuse_seconds: 0 };
  if (framework.offers.length > 0 && pick([true, true, false])) {
    const operations = [1, 2, 3].map(() => pick(buildOperations(offer, pick, name)));
    return framework.buildCall('ACCEPT', {
      offer_ids: framework.offers.splice(0).map(({ id }) => id),
      operations,
      filters,
    });
  }
  const id = { value: name() };
  const { agent_id } = offer;
  const uuid = 'zZsSDnA3Ts6XyWQ9YfG3Hw==';
  const attribute_constraints = [
    { selector: { attribute_name: 'a' }, predicate: { text_not_matches: { regex: 'b+' } } },
  ];
  const offer_constraints = { role_constraints: { web: { groups: [{ attribute_constraints }] } } };
  const description = {
    framework_info: framework.info,
    suppressed_roles: ['web'],
    offer_constraints,
  };
  const [type, payload] = pick(
    Object.entries({
      SUBSCRIBE: description,
      UPDATE_FRAMEWORK: description,
      DECLINE: { offer_ids: [offer.id], filters },
      ACCEPT_INVERSE_OFFERS: { inverse_offer_ids: [id], filters },
      SUPPRESS: { roles: ['web'] },
      REVIVE: { roles: ['web'] },
      KILL: { task_id: id, agent_id, kill_policy: { grace_period: { nanoseconds: 1 } } },
      SHUTDOWN: { executor_id: pick([id, { value: 'pod' }]), agent_id },
      MESSAGE: { executor_id: id, agent_id, data: 'aGk=' },
      ACKNOWLEDGE: { task_id: id, agent_id, uuid },
      ACKNOWLEDGE_OPERATION_STATUS: { operation_id: id, agent_id, uuid },
      RECONCILE: { tasks: [{ task_id: id, agent_id }] },
      RECONCILE_OPERATIONS: { operations: [{ operation_id: id, agent_id }] },
      REQUEST: { requests: [{ agent_id, resources: offer.resources }] },
    }),
  );
  return framework.buildCall(type, payload);
}

function sendMutatedCall(cluster: VirtualCluster, framework: HttpFramework, pick: Pick) {
  const call = buildValidCall(framework, pick);
  if (call.type !== 'SUBSCRIBE' && pick([true, false, false, false, false])) {
    const bytes = encodeMessage('scheduler.Call', call, PROTOBUF_TYPE);
    // Leave the ID and type intact, because a TEARDOWN would end the test.
    bytes[pick([...bytes.keys()].slice(9))]! ^= pick([1, 2, 64]);
    return framework.send(bytes, PROTOBUF_TYPE);
  }
  const body = mutate(pick([call, mutate(call, pick)]), pick);
  return call.type === 'SUBSCRIBE' ? cluster.request({ path, body }) : framework.send(body);
}

test('no call crashes the master or an agent', async () => {
  const check = (seed: number) => {
    const random = new SeededRandom(seed);
    const pick: Pick = (items) => items[Math.floor(random.next() * items.length)]!;
    const cluster = new VirtualCluster({ masters: 2, agents: 1 });
    const framework = new HttpFramework(cluster, 'web');
    const states = new Set<string>();
    for (let count = 0; count < CALLS; count++) {
      const response = sendMutatedCall(cluster, framework, pick);
      expect([200, 202, 400, 403, 501]).toContain(response.status);
      framework.run(300);
      // Strict clients drop an event that lacks a required field.
      for (const event of framework.stream.events()) fromJson('scheduler.Event', event);
      if (framework.offers.length === 0 || framework.stream.isEnded) {
        framework.subscribe();
        framework.run(400);
      }
      response.disconnect();
    }
    for (const { status } of framework.received('UPDATE')) states.add(status.state);
    expect([...states]).toEqual(expect.arrayContaining(['TASK_FINISHED', 'TASK_ERROR']));
    expect(cluster.request({ path: '/state' }).status).toBe(200);
    failOver(cluster, framework);
    framework.call('TEARDOWN');
    const state = submit(cluster, 0, { command: 'true' });
    cluster.run(10_000);
    expect(state()).toBe('TASK_FINISHED');
    const [{ total, available }] = cluster.requestNats('mz.cluster.state', {}).agents;
    expect(available).toEqual(total);
  };
  await fc.assert(fc.property(fc.nat(), check), { numRuns: 1, endOnFailure: true });
});
