/**
 * Test fixture for the recipes: simulated client processes with sessions, against real coords in
 * virtual time.
 */

import { CLUSTER, Cluster } from '#actors/coord/testing/cluster.ts';
import type { HostedPorts } from '#actors/core/host.ts';
import type { Actor } from '#actors/ports/actor.ts';
import { SimulatedProcess } from '#simulation/world/process.ts';
import type { CoordClientOptions } from '../../contract.ts';
import { SessionClient } from '../../session/session-client.ts';
import type { RecipeDeps } from '../common.ts';
import type { ContenderFactory } from '../lock.ts';

export class Program implements Actor, RecipeDeps {
  readonly client: SessionClient;
  readonly clock: HostedPorts['clock'];
  readonly random: HostedPorts['random'];
  readonly log: HostedPorts['log'];
  readonly ports: HostedPorts;

  constructor(ports: HostedPorts, options: Partial<CoordClientOptions>) {
    const common = { cluster: CLUSTER, timeoutMs: 4_000, reopen: true };
    this.client = new SessionClient(ports, { ...common, ...options });
    this.ports = ports;
    this.clock = ports.clock;
    this.random = ports.random;
    this.log = ports.log;
  }

  start(): void {
    this.client.open();
  }

  endTurn(): void {
    // Nothing is batched.
  }

  stop(done: () => void): void {
    this.client.close(done);
  }
}

export function recipeWorld(seed = 1) {
  const cluster = new Cluster({ seed }).ready();
  const open = (name: string, options: Partial<CoordClientOptions> = {}) => {
    const process = new SimulatedProcess<Program>({
      world: cluster.world,
      name,
      inboxPrefix: '_INBOX',
      create: (ports) => new Program(ports, options),
    });
    process.start();
    cluster.until(`${name} is connected`, () => process.actor?.client.state === 'connected');
    const program = process.actor!;
    return Object.assign(program, {
      process,
      owner: () => cluster.member(program.client.member!),
    });
  };
  /** A separate client, which lists and changes znodes for the test. */
  const caller = cluster.client();
  const children = (path: string): string[] =>
    (caller.requestWithRetry('mz.znode.children', { path }).children as string[] | undefined) ?? [];
  const write = (name: 'create' | 'set' | 'delete', body: Record<string, unknown>) =>
    caller.requestWithRetry(`mz.znode.${name}`, body);
  const read = (path: string) => caller.requestWithRetry('mz.znode.get', { path });
  return { cluster, open, children, write, read };
}

/** Records who holds a lock, and throws if mutual exclusion is violated. */
export class ExclusionChecker {
  /** Entries are `<name> held` or `<name> lost <CODE>`. */
  readonly log: string[] = [];
  readonly holders = new Set<string>();
  readonly tokens: number[] = [];
  private readonly mayEnter: (name: string, holders: ReadonlySet<string>) => boolean;

  constructor(mayEnter: (name: string, holders: ReadonlySet<string>) => boolean) {
    this.mayEnter = mayEnter;
  }

  enter(deps: RecipeDeps, name: string, factory: ContenderFactory) {
    const contender = factory(deps, {
      onAcquired: ({ token }) => {
        if (!this.mayEnter(name, this.holders))
          throw new Error(
            `${name} acquired the lock while it was held by ${[...this.holders].join()}`,
          );
        this.holders.add(name);
        this.tokens.push(token);
        this.log.push(`${name} held`);
      },
      onLost: (error) => {
        this.holders.delete(name);
        this.log.push(`${name} lost ${error.code}`);
      },
    });
    return {
      contender,
      leave: (done?: () => void) => {
        this.holders.delete(name);
        contender.leave(done);
      },
    };
  }
}
