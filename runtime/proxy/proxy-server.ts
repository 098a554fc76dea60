/** Keeps the listeners, balancers and DNS records of the proxy in line with a catalog. */
import { type EventEmitter, once } from 'node:events';
import {
  type CatalogEntry,
  type Listener as CatalogListener,
  type ProxyReport,
  selectListenerPort,
} from '../../protocol/services/catalog.ts';
import { Balancer } from './balancer.ts';
import type { ProxySettings } from './control.ts';
import { bindTcpDns, bindUdpDns } from './dns-server.ts';
import { DnsZone } from './dns-zone.ts';
import { createHttpProxy } from './http-proxy.ts';
import { createTcpProxy } from './tcp-proxy.ts';

type Listener = EventEmitter & { close(): void };

interface WantedListener {
  readonly port: number;
  bind(): Listener;
}

const BACKLOG = 4096;
const proxyFactories = { http: createHttpProxy, tcp: createTcpProxy };
const bindFailures: Readonly<Record<string, string>> = {
  EADDRINUSE: 'the port is in use: stop the program that holds it, or choose another port',
  EACCES: "the agent's account may not bind the port: choose one above 1023",
  EADDRNOTAVAIL: 'the address of --proxy-host does not belong to this host: correct it',
};

/** Calls of `apply` and `bindMissing` must not overlap. */
export class ProxyServer {
  private readonly onDrained: () => void;
  private readonly zone = new DnsZone();
  /** One for each `listen` port of each service, by `getBalancerKey`. */
  private readonly balancers = new Map<string, Balancer>();
  /** A listener that has left the catalog stays here, because its connections may still send requests. */
  private readonly routes = new Map<Balancer, CatalogListener>();
  /** The keys of both maps contain everything that requires a new socket when it changes. */
  private readonly wanted = new Map<string, WantedListener>();
  private readonly bound = new Map<string, Listener>();
  private errors: ProxyReport['errors'] = [];

  constructor(onDrained: () => void) {
    this.onDrained = onDrained;
  }

  /** Resolves when each port is bound or has an error in the report. Connections stay open. */
  async apply(entries: readonly CatalogEntry[], { host, dnsPort }: ProxySettings): Promise<void> {
    const { wanted, zone } = this;
    zone.update(entries);
    this.updateBalancers(new Map(entries.map((entry) => [entry.name, entry])));
    wanted.clear();
    const want = (purpose: string, port: number, bind: () => Listener) =>
      wanted.set(`${purpose} ${host} ${port}`, { port, bind });
    if (dnsPort !== 0) {
      want('dns/udp', dnsPort, () => bindUdpDns(zone, dnsPort, host));
      want('dns/tcp', dnsPort, () => bindTcpDns(zone, dnsPort, host));
    }
    for (const { name, listeners } of entries)
      for (const { port, protocol } of listeners)
        want(`${name} ${protocol}`, port, () =>
          proxyFactories[protocol](this.balancers.get(getBalancerKey(name, port))!).listen(
            port,
            host,
            BACKLOG,
          ),
        );
    for (const [key, listener] of this.bound) {
      if (wanted.has(key)) continue;
      listener.close();
      this.bound.delete(key);
    }
    await this.bindMissing();
  }

  async bindMissing(): Promise<void> {
    const errors = new Map<number, string>();
    for (const [key, { port, bind }] of this.wanted) {
      if (this.bound.has(key)) continue;
      let listener: Listener | undefined;
      try {
        // A later error concerns one connection, such as a failed accept.
        listener = bind().on('error', () => undefined);
        await once(listener, 'listening');
        this.bound.set(key, listener);
      } catch (error) {
        const { code = '', message } = error as NodeJS.ErrnoException;
        errors.set(port, bindFailures[code] ?? message);
        listener?.close();
      }
    }
    this.errors = Array.from(errors, ([port, message]) => ({ port, message }));
  }

  getReport(): ProxyReport {
    const balancers = [...this.balancers.values()];
    return {
      draining: balancers.flatMap((balancer) => balancer.listDraining()),
      errors: this.errors,
      requests: balancers.flatMap(({ service, requestCounts }) =>
        Array.from(requestCounts ?? [], ([version, count]) => ({ service, version, count })),
      ),
    };
  }

  private updateBalancers(entries: ReadonlyMap<string, CatalogEntry>): void {
    const { balancers, routes } = this;
    for (const { name, listeners } of entries.values())
      for (const listener of listeners) {
        const key = getBalancerKey(name, listener.port);
        if (!balancers.has(key)) balancers.set(key, new Balancer(name, this.onDrained));
        routes.set(balancers.get(key)!, listener);
      }
    for (const [key, balancer] of balancers) {
      const entry = entries.get(balancer.service);
      balancer.update(entry && selectListenerPort(entry, routes.get(balancer)!));
      if (entry !== undefined || balancer.listDraining().length > 0) continue;
      balancers.delete(key);
      routes.delete(balancer);
    }
  }
}

function getBalancerKey(service: string, port: number): string {
  return `${service} ${port}`;
}
