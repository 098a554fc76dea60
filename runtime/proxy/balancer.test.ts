import { expect, it } from 'vitest';
import { Balancer } from './balancer.ts';
import type { Flow } from './forwarding/flows.ts';
import { Traffic } from './forwarding/traffic.ts';
import { buildEntry, silentLog } from './testing/fixture.ts';

const createBalancer = () => new Balancer(new Traffic('web', silentLog), () => undefined);
const createFlow = (): Flow => ({ getActivity: () => 'lasting', close: () => undefined });

it('uses a failing backend only as the last resort, even after an update', () => {
  const [balancer, flow] = [createBalancer(), createFlow()];
  balancer.update(buildEntry([], [1, 2]));
  const [failing, other] = [balancer.acquire(flow, [])!, balancer.acquire(createFlow(), [])!];
  balancer.release(failing, flow);
  failing.avoid();
  balancer.update(buildEntry([], [1, 2]));
  expect(balancer.acquire(createFlow(), [])).toBe(other);
  expect(balancer.acquire(createFlow(), [other])).toBe(failing);
});

it('counts requests from zero for each set of canaries', () => {
  const [balancer, entry] = [createBalancer(), buildEntry([], [1])];
  const counts = [true, true, false, true].map((countsRequests) => {
    balancer.update({ ...entry, countsRequests });
    balancer.countRequest(balancer.acquire(createFlow(), [])!);
    return balancer.requestCounts?.get(1);
  });
  expect(counts).toEqual([1, 2, undefined, 1]);
});

it('sends as many connections to the new version as a retired instance has lost', () => {
  const [balancer, flows] = [createBalancer(), [createFlow(), createFlow()]];
  balancer.update(buildEntry([], [1]));
  const [retired] = flows.map((flow) => balancer.acquire(flow, [], true)!);
  const entry = buildEntry([], [2, 3]);
  const [old, next] = entry.endpoints;
  balancer.update({ ...entry, endpoints: [old!, { ...next!, version: 2 }] });
  for (const flow of flows) balancer.release(retired!, flow, true);
  const connect = () => balancer.acquire(createFlow(), [], true)!.endpoint.version;
  expect([connect(), connect(), connect()]).toEqual([2, 2, 1]);
});
