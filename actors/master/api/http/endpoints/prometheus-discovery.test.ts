import { expect, test } from 'vitest';
import { listTargets } from './prometheus-discovery.ts';

const entry = (name: string, address: string, ports: number[]) => ({
  name,
  listeners: [],
  endpoints: [{ id: `${name}-task`, index: 0, version: 1, address, ports }],
  countsRequests: false,
});
const catalog = [
  { ...entry('web', '10.0.0.1', [80, 81]), portNames: { 1: ['http', 'metrics'] } },
  entry('api', '::1', [90]),
  entry('job', 'h', []),
];
const request = (query: string, method = 'GET') =>
  listTargets(catalog, { method, query: new Map(new URLSearchParams(query)) });

test.each([
  ['', ['10.0.0.1:80', '[::1]:90']],
  ['service=api', ['[::1]:90']],
  ['port=PORT1', ['10.0.0.1:81']],
  ['port=metrics', ['10.0.0.1:81']],
  ['service=removed', []],
])('lists the targets for "%s"', (query, expected) => {
  const groups: { targets: string[] }[] = JSON.parse(request(query).body as string);
  expect(groups.flatMap(({ targets }) => targets)).toEqual(expected);
});

test.each(['name=web', 'service=', 'service=a,b', 'port=80'])('refuses "%s"', (query) => {
  expect(request(query).status).toBe(400);
});

test('accepts only GET', () => {
  expect(request('', 'POST').status).toBe(405);
});
