/** A proxy in the test's process, and instances for it. All end with the test. */
import { once } from 'node:events';
import type { AddressInfo, Server } from 'node:net';
import { onTestFinished, vi } from 'vitest';
import type { CatalogEntry } from '#protocol/services/catalog.ts';
import { reservePort } from '#tests/support/nats-server.ts';
import { createLogger } from '../../basics/log.ts';
import { ProxyServer } from '../proxy-server.ts';

export const host = '127.0.0.1';
export const silentLog = createLogger({ level: 'silent', fields: {} });

/** Resolves with the port. */
export async function listen(server: Server, port = 0): Promise<number> {
  await once(server.listen(port, host), 'listening');
  onTestFinished(() => void server.close());
  return (server.address() as AddressInfo).port;
}

/** The service `web`. The id of an endpoint is its port. */
export function buildEntry(listeners: CatalogEntry['listeners'], ports: number[]): CatalogEntry {
  const endpoints = ports.map((port, index) => ({
    id: String(port),
    index,
    version: 1,
    address: host,
    ports: [port],
  }));
  return { name: 'web', listeners, endpoints, unlisted: [], countsRequests: true };
}

export function createProxyServer(): ProxyServer {
  const server = new ProxyServer(() => undefined, silentLog);
  onTestFinished(() => server.apply([], { host, dnsPort: 0 }));
  return server;
}

/** The first request goes to the first of `instancePorts`. */
export async function startProxy(protocol: 'http' | 'tcp', ...instancePorts: number[]) {
  const [server, port] = [createProxyServer(), await reservePort()];
  const update = (ports: number[], more?: Partial<CatalogEntry>) =>
    server.apply([{ ...buildEntry([{ port, protocol }], ports), ...more }], { host, dnsPort: 0 });
  await update(instancePorts);
  return {
    port,
    url: `http://${host}:${port}`,
    update,
    /** The other instances count as signalled. */
    route: (...ports: number[]) => update(ports),
    /** The first instance is replaced by `ports`, and awaits its signal. */
    retire: (...ports: number[]) =>
      update(ports, {
        unlisted: [{ id: String(instancePorts[0]), state: 'draining' }],
        expectsInstance: true,
      }),
    listDraining: () => server.getReport().draining.map(Number),
    countAwaited: () => server.getReport().awaited![0]?.count ?? 0,
    getMetrics: () => server.getMetrics()[0]!,
  };
}

/** Returns a function that moves the monotonic clock forward, until the test ends. */
export function controlClock(): (ms: number) => void {
  const now = performance.now.bind(performance);
  let offsetMs = 0;
  const spy = vi.spyOn(performance, 'now').mockImplementation(() => now() + offsetMs);
  onTestFinished(() => spy.mockRestore());
  return (ms) => {
    offsetMs += ms;
  };
}

export async function fetchText(url: string, init?: RequestInit): Promise<string> {
  return (await fetch(url, init)).text();
}
