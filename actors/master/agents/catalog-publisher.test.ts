import { expect, test } from 'vitest';
import type { MasterMessages } from '#protocol/agents/messages.ts';
import { formatVersions } from '#protocol/core/formats.ts';
import { EMPTY_REPORT } from '../../ports/service-proxy.ts';
import type { Agent } from '../model/agent.ts';
import { CatalogPublisher } from './catalog-publisher.ts';

test('a reader waits until all recovered services are published', () => {
  const catalog = new CatalogPublisher({
    writes: { afterCommit: (effect: () => void) => effect() },
  } as never);
  const readers: string[] = [];
  catalog.afterComplete(() => readers.push('early'));
  expect(readers).toEqual([]);
  catalog.markComplete();
  catalog.afterComplete(() => readers.push('late'));
  expect(readers).toEqual(['early', 'late']);
});

test('a large catalog is sent in pages, and nothing counts as drained before the last one', () => {
  const agent = {
    chart: { outerState: 'connected' },
    info: { protocolVersion: formatVersions.agentProtocol },
    registrationCount: 1,
  } as Agent;
  let nowMs = 0;
  const pages: MasterMessages['catalog'][] = [];
  const catalog = new CatalogPublisher({
    clock: { monotonicMs: () => nowMs },
    agents: { all: () => [agent] },
    messenger: { send: (_: string, page: MasterMessages['catalog']) => pages.push(page) },
    leader: { isReachable: () => true, isSettled: () => true },
    writes: { afterCommit: (effect: () => void) => effect() },
  } as never);
  const publish = (name: string, count: number) => {
    const endpoint = { id: name, index: 0, version: 1, address: 'x'.repeat(250), ports: [1] };
    const endpoints = Array(count).fill(endpoint);
    return catalog.publish({ name, endpoints, listeners: [], countsRequests: false });
  };
  const confirmNextPage = () => {
    nowMs += 1000;
    catalog.tick();
    const { revision, changed } = pages.at(-1)!;
    catalog.onApplied(agent, { revision, report: EMPTY_REPORT } as never);
    return changed.map(({ name }) => name);
  };
  catalog.markComplete();
  const removedAt = publish('a', 0);
  publish('b', 2000);
  publish('a', 2000);
  expect([confirmNextPage(), catalog.isDrained('old', removedAt)]).toEqual([['b'], false]);
  expect([confirmNextPage(), catalog.isDrained('old', removedAt)]).toEqual([['a'], true]);
});
