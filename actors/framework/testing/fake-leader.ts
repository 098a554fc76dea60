/** The volatile state of one fake leader, which is lost when that leader is killed. */
import type { PayloadFormat } from '#protocol/core/codec.ts';
import type { Resources } from '#protocol/resources/resources.ts';
import type { VirtualTransport } from '../../testing/virtual-world.ts';

export interface OpenOffer {
  readonly id: string;
  readonly agentId: string;
  readonly resources: Resources;
  readonly madeAtMs: number;
}

export interface Stream {
  readonly id: string;
  readonly inbox: string;
  readonly format: PayloadFormat;
  readonly offers: Map<string, OpenOffer>;
  /** Decline filters: the time until which each agent is not offered. */
  readonly refusedUntilMs: Map<string, number>;
  sequence: number;
  suppressed: boolean;
  answeredAtMs: number;
}

export interface Leader {
  readonly name: string;
  readonly transport: VirtualTransport;
  readonly streams: Map<string, Stream>;
}
