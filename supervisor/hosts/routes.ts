/**
 * Keeps the routes of this machine's NATS servers to those of the other machines, and closes those that lead nowhere.
 *
 * While a route to a machine that is gone stays open, its coord keeps its share of the requests, and answers none.
 * nats-server 2.9 pings no route on which it sends, so that would last until TCP gives up. Therefore we ping each machine
 * ourselves, and take the key of one that falls silent out of the configuration for a moment: the reload closes its routes.
 */
import { EventEmitter, once } from 'node:events';
import { setTimeout as pause } from 'node:timers/promises';
import type { Transport } from '../../actors/ports/actor.ts';
import { MesozooError } from '../../protocol/core/errors.ts';
import { createLogger } from '../../runtime/basics/log.ts';
import { connectTransport } from '../../runtime/nats/nats.ts';
import type { Cluster } from '../cluster.ts';
import { HANDSHAKE_SECONDS, type RoutesOptions, routesSection } from './nats-sections.ts';
import { natsUrlOf } from './ports.ts';
import type { Server } from './registry/roster.ts';

/** Long enough for both servers to have read it. */
const SHUT_MS = 1_000;
const CONNECT_MS = 2_000;
/** A server that was only started again is back by then, and its twin's routes are good. */
const BACK_MS = 750;

export interface RoutesDeps extends Pick<RoutesOptions, 'own' | 'tls'> {
  readonly cluster: Pick<Cluster, 'configureNats'>;
  readonly clientSecret: string;
  readonly stopping: AbortSignal;
  problem(text: string): void;
}

export class Routes {
  private readonly deps: RoutesDeps;
  private others: readonly Server[] = [];
  /** By the id of the machine; aborted when that is one no more. */
  private readonly probes = new Map<string, AbortController>();
  private readonly shut = new Set<string>();
  private round = 0;

  constructor(deps: RoutesDeps) {
    this.deps = deps;
  }

  /** Resolves when the servers have been told. Rejects with what the disk throws. */
  follow(servers: readonly Server[]): Promise<void> {
    this.others = servers.filter(({ id }) => id !== this.deps.own.id);
    for (const [id, probe] of this.probes) {
      if (this.others.some((other) => other.id === id)) continue;
      probe.abort();
      this.probes.delete(id);
      void this.checkKeysAgain();
    }
    for (const other of this.others) if (!this.probes.has(other.id)) void this.probe(other);
    return this.configure();
  }

  private configure(): Promise<void> {
    const { cluster, own, tls } = this.deps;
    const { others, shut, round } = this;
    return cluster.configureNats('routes', routesSection({ own, tls, others, shut, round }));
  }

  private async configureOrTell(): Promise<void> {
    if (this.deps.stopping.aborted) return;
    await this.configure().catch((error: Error) => this.deps.problem(error.message));
  }

  /** A handshake that was under way at the reload is judged by the keys of before. */
  private async checkKeysAgain(): Promise<void> {
    await pause((HANDSHAKE_SECONDS + 1) * 1000, undefined, { ref: false });
    this.round += 1;
    await this.configureOrTell();
  }

  private async probe(server: Server): Promise<void> {
    const { clientSecret, tls, stopping } = this.deps;
    const removed = new AbortController();
    this.probes.set(server.id, removed);
    const over = AbortSignal.any([removed.signal, stopping]);
    while (!over.aborted) {
      const connected = await connectTransport({
        url: natsUrlOf([server]),
        staysWithUrl: true,
        tls: { ca: tls.ca },
        role: 'client',
        name: 'probe',
        user: 'client',
        pass: clientSecret,
        log: createLogger({ level: 'silent', fields: {} }),
        ended: () => undefined,
        firstConnectTimeoutMs: CONNECT_MS,
      }).catch((error: unknown) => {
        if (!(error instanceof MesozooError)) throw error;
      });
      if (connected === undefined) {
        await pause(CONNECT_MS);
        continue;
      }
      await untilLost(connected.transport, over);
      await connected.close();
      if (!over.aborted) await this.closeRoutesTo(server);
    }
  }

  private async closeRoutesTo({ id }: Server): Promise<void> {
    this.shut.add(id);
    await this.configureOrTell();
    await pause(SHUT_MS);
    this.shut.delete(id);
    await this.configureOrTell();
  }
}

async function untilLost(transport: Transport, over: AbortSignal): Promise<void> {
  const events = new EventEmitter();
  transport.onConnection(() => events.emit('change'));
  while (transport.isConnected() && !over.aborted) {
    await once(events, 'change', { signal: over }).catch(() => undefined);
    await pause(BACK_MS);
  }
}
