/** A supervisor's own nats-servers, kept as their configuration says: one on loopback, and with several machines one more. */
import { setTimeout as pause } from 'node:timers/promises';
import type { Part } from '../children/part.ts';
import type { NatsConfiguration, NatsSection } from './configuration.ts';
import { acceptsConnections, type NatsServer, natsServerCommand } from './nats-server.ts';

const LOOK_MS = 20;
/** One that takes longer has ended, and reads the new file at its next start. */
const START_MS = 5_000;

export interface NatsServersDeps {
  readonly server: NatsServer;
  readonly configuration: NatsConfiguration;
  readonly port: number;
  /** Of a container. */
  readonly name: string;
  readonly stopGraceMs: number;
  addPart(name: string, command: () => readonly string[]): Part;
  /** The cluster has been started, and is not being stopped. */
  isOn(): boolean;
}

export class NatsServers {
  private readonly deps: NatsServersDeps;
  private readonly inner: Part;
  private outer: Part | undefined;
  /** Routes are opened at a start only. */
  private innerHasRoutes = false;
  private telling: Promise<void> = Promise.resolve();

  constructor(deps: NatsServersDeps) {
    this.deps = deps;
    const { server, configuration, port, name } = deps;
    this.inner = deps.addPart('nats', () => {
      configuration.write();
      this.innerHasRoutes = configuration.outer !== undefined;
      return natsServerCommand(server, configuration.path, { port, name });
    });
    this.addOuter();
  }

  /** Replaces a section; resolves when the servers have been told, and listen. Rejects with what the disk throws. */
  async configure(name: string, section: NatsSection): Promise<void> {
    if (this.deps.configuration.set(name, section)) {
      if (this.deps.isOn()) this.telling = this.telling.then(() => this.tell());
      else this.addOuter();
    }
    await this.telling;
  }

  private async tell(): Promise<void> {
    const { configuration, port, stopGraceMs, isOn } = this.deps;
    const { outer } = configuration;
    if (outer !== undefined && !this.innerHasRoutes && isOn()) {
      await this.inner.stop(stopGraceMs);
      if (isOn()) this.inner.start();
    }
    if (isOn()) this.addOuter()?.start();
    await reload(this.inner, port);
    if (outer !== undefined) await reload(this.outer, outer.port, outer.host);
  }

  private addOuter(): Part | undefined {
    const { server, configuration, addPart } = this.deps;
    const { outer } = configuration;
    if (outer === undefined || this.outer !== undefined) return undefined;
    this.outer = addPart('nats-outer', () => [server.path, '-c', outer.path]);
    return this.outer;
  }
}

/** Until it listens, SIGHUP would end it. */
async function reload(part: Part | undefined, port: number, host?: string): Promise<void> {
  const untilMs = performance.now() + START_MS;
  while (part?.running !== undefined && performance.now() < untilMs) {
    if (await acceptsConnections(port, host)) break;
    await pause(LOOK_MS);
  }
  part?.signal('SIGHUP');
}
