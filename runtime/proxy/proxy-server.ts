/** Keeps the listeners, balancers and DNS records of the proxy in line with a catalog. */
import { randomUUID } from 'node:crypto';
import { type EventEmitter, once } from 'node:events';
import type { Server } from 'node:net';
import type { Logger } from '#actors/ports/actor.ts';
import { limits } from '#protocol/core/limits.ts';
import {
  type CatalogEntry,
  type Listener as CatalogListener,
  type ProxyMetrics,
  type ProxyReport,
  selectListenerPort,
} from '#protocol/services/catalog.ts';
import { Balancer } from './balancer.ts';
import type { ProxySettings } from './control.ts';
import { bindTcpDns, bindUdpDns } from './dns-server.ts';
import { DnsZone } from './dns-zone.ts';
import { BridgeClients } from './forwarding/bridge-clients.ts';
import { Traffic } from './forwarding/traffic.ts';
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
  EADDRNOTAVAIL:
    "the address of --proxy-host, or of Docker's bridge, does not belong to this host: correct it, or restart the agent",
};

/** Calls of `apply` and `bindMissing` must not overlap. */
export class ProxyServer {
  private readonly id = randomUUID();
  private readonly onDrainChanged: () => void;
  private readonly log: Logger;
  private readonly zone = new DnsZone();
  /** One for each `listen` port of each service, by `getBalancerKey`. */
  private readonly balancers = new Map<string, Balancer>();
  /** By service. */
  private readonly traffic = new Map<string, Traffic>();
  /** A listener that has left the catalog stays here, because its connections may still send requests. */
  private readonly routes = new Map<Balancer, CatalogListener>();
  /** The keys of both maps contain everything that requires a new socket when it changes. */
  private readonly wanted = new Map<string, WantedListener>();
  private readonly bound = new Map<string, Listener>();
  private errors: ProxyReport['errors'] = [];

  constructor(onDrainChanged: () => void, log: Logger) {
    this.onDrainChanged = onDrainChanged;
    this.log = log;
  }

  /** Resolves when each port is bound or has an error in the report. Connections stay open. */
  async apply(entries: readonly CatalogEntry[], settings: ProxySettings): Promise<void> {
    const { host, dnsPort, bridgeAddress, hostAddress } = settings;
    // A container with a network of its own cannot reach a proxy on loopback. So the services that
    // containers refer to also listen at the address of Docker's bridge or, under rootless Docker,
    // at that of the host.
    const secondHost = bridgeAddress ?? hostAddress;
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
    const bridged = new Set(entries.flatMap(({ bridgedLinks = [] }) => bridgedLinks));
    if (hostAddress !== undefined)
      for (const name of entries.flatMap(({ hostNetworkLinks = [] }) => hostNetworkLinks))
        bridged.add(name);
    for (const { name, listeners } of entries)
      for (const { port, protocol } of listeners) {
        const balancer = this.balancers.get(getBalancerKey(name, port))!;
        const create = () => createListener(protocol, balancer);
        want(`${name} ${protocol}`, port, () => create().listen(port, host, BACKLOG));
        if (secondHost !== undefined && bridged.has(name))
          want(`${name} ${protocol} ${secondHost}`, port, () =>
            admitContainers(create(), settings, balancer).listen(port, secondHost, BACKLOG),
          );
      }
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
    const awaited = balancers.flatMap((balancer) => balancer.listAwaited());
    return {
      proxyId: this.id,
      draining: [...new Set(awaited.map(({ id }) => id))],
      awaited,
      errors: this.errors,
      requests: balancers.flatMap(({ traffic: { service }, requestCounts }) =>
        Array.from(requestCounts ?? [], ([version, count]) => ({ service, version, count })),
      ),
    };
  }

  getMetrics(): ProxyMetrics[] {
    return Array.from(this.traffic.values(), (traffic) => traffic.getMetrics());
  }

  private updateBalancers(entries: ReadonlyMap<string, CatalogEntry>): void {
    const { balancers, routes, traffic } = this;
    for (const { name, listeners } of entries.values())
      for (const listener of listeners) {
        const key = getBalancerKey(name, listener.port);
        if (!traffic.has(name)) traffic.set(name, new Traffic(name, this.log));
        if (!balancers.has(key))
          balancers.set(key, new Balancer(traffic.get(name)!, this.onDrainChanged));
        routes.set(balancers.get(key)!, listener);
      }
    for (const [key, balancer] of balancers) {
      const entry = entries.get(balancer.traffic.service);
      balancer.update(entry && selectListenerPort(entry, routes.get(balancer)!));
      // The balancer of a removed service stays while its instances still have connections.
      if (entry !== undefined || !balancer.isEmpty) continue;
      balancers.delete(key);
      routes.delete(balancer);
    }
    const used = new Set(Array.from(balancers.values(), (balancer) => balancer.traffic));
    for (const [name, each] of traffic)
      if (used.has(each)) each.logEndpoints(entries.get(name)?.endpoints ?? []);
      else traffic.delete(name);
  }
}

function createListener(protocol: CatalogListener['protocol'], balancer: Balancer) {
  const { traffic } = balancer;
  const server = proxyFactories[protocol](balancer);
  server.maxConnections = limits.proxyConnections;
  server.on('connection', (socket) => traffic.countConnection(socket));
  server.on('drop', () => traffic.countRejection('overflow'));
  return server.on('error', ({ message: reason }) => {
    if (server.listening) traffic.warn('cannot accept a connection', { reason });
  });
}

function admitContainers(
  server: Server,
  { bridgeAddress, hostAddress }: ProxySettings,
  { traffic }: Balancer,
): Server {
  const containers = bridgeAddress ? new BridgeClients(bridgeAddress) : new Set([hostAddress]);
  return server.prependListener('connection', (socket) => {
    const { remoteAddress: client = '' } = socket;
    if (containers.has(client)) return;
    traffic.warn("refusing a client that is not on one of Docker's bridges", { client });
    socket.destroy();
  });
}

function getBalancerKey(service: string, port: number): string {
  return `${service} ${port}`;
}
