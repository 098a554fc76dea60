/**
 * The environment of one simulated run: virtual time, randomness, the network, the trace and the
 * violations.
 */

import type { AgentTiming } from '#actors/agent/model/options.ts';
import type { CoordLimits } from '#actors/coord/config/limits.ts';
import type { CoordTiming } from '#actors/coord/config/timing.ts';
import type { MasterLimits, MasterTiming } from '#actors/master/config/options.ts';
import type { Clock } from '#actors/ports/actor.ts';
import type { HttpClient } from '#actors/ports/http-client.ts';
import { ProtocolEvents } from '../core/events.ts';
import { SeededRandom } from '../core/random.ts';
import { Scheduler } from '../core/scheduler.ts';
import { Situations } from '../core/situations.ts';
import { Trace } from '../core/trace.ts';
import { Violations } from '../core/violations.ts';
import { SimulatedHttp } from '../network/http.ts';
import type { Message } from '../network/server.ts';
import { SimulatedServer } from '../network/server.ts';
import { SimulatedTcp } from '../network/tcp.ts';

/** The settings in which the servers of a run differ from the defaults. */
export interface Tuning {
  /** The account that runs the users' tasks, instead of each agent's own. */
  readonly ownerAccount?: string;
  /** NATS' `max_payload`. */
  readonly maxPayloadBytes?: number;
  readonly coordLimits?: Partial<CoordLimits>;
  readonly coordTiming?: Partial<CoordTiming>;
  readonly masterLimits?: Partial<MasterLimits>;
  readonly masterTiming?: Partial<MasterTiming>;
  readonly agentTiming?: Partial<AgentTiming>;
}

export interface WorldOptions {
  readonly tuning?: Tuning;
  readonly seed: number;
  /** Receives the trace line by line. */
  readonly print?: (line: string) => void;
  readonly isUnreliable?: (subject: string) => boolean;
  readonly describe?: (message: Message) => string;
}

export class World {
  readonly seed: number;
  readonly tuning: Tuning;
  readonly scheduler = new Scheduler();
  readonly events = new ProtocolEvents();
  readonly situations = new Situations();
  readonly random: SeededRandom;
  readonly trace: Trace;
  readonly server: SimulatedServer;
  readonly tcp: SimulatedTcp;
  readonly http: SimulatedHttp;
  readonly violations: Violations;
  /** Set by the workload that plays the receiver of a webhook. */
  createHttpClient: ((clock: Clock) => HttpClient) | undefined;

  constructor(options: WorldOptions) {
    this.seed = options.seed;
    this.tuning = options.tuning ?? {};
    this.random = new SeededRandom(options.seed);
    this.trace = new Trace(() => this.scheduler.nowMs, options.print);
    this.violations = new Violations(this.trace, () => this.scheduler.nowMs);
    this.server = new SimulatedServer({
      scheduler: this.scheduler,
      random: this.random.fork('network'),
      maxPayloadBytes: this.tuning.maxPayloadBytes,
      trace: this.trace,
      ...(options.isUnreliable !== undefined && { isUnreliable: options.isUnreliable }),
      ...(options.describe !== undefined && { describe: options.describe }),
    });
    this.tcp = new SimulatedTcp({
      scheduler: this.scheduler,
      random: this.random.fork('tcp'),
      server: this.server,
      trace: this.trace,
    });
    this.http = new SimulatedHttp(this.tcp);
  }

  get nowMs(): number {
    return this.scheduler.nowMs;
  }

  runForMs(ms: number, shouldStop?: () => boolean): void {
    this.scheduler.runUntil(this.scheduler.nowUs + ms * 1000, shouldStop);
  }
}
