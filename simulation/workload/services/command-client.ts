/** A client that sends the commands of each queue in order, and retries each until it is answered. */
import { RequestMultiplexer } from '#actors/client/request-multiplexer.ts';
import { followLeadingMaster } from '#actors/client/server-selector.ts';
import type { Actor, Ports } from '#actors/ports/actor.ts';
import { encode } from '#protocol/core/codec.ts';
import type { ErrorCode } from '#protocol/core/errors.ts';
import { CLUSTER } from '../../nodes/node.ts';
import { retryableCodes } from '../operator-client.ts';

export interface Command {
  readonly endpoint: string;
  readonly request: object;
  /** The errors that the command may get. Any other one stops the client. */
  readonly refusals?: readonly ErrorCode[];
  readonly onAcknowledged?: (reply: object) => void;
}

const REPLY_TIMEOUT_MS = 2000;
const POLL_MS = 150;

export class CommandClient implements Actor {
  private readonly ports: Ports;
  private readonly queues: readonly Command[][];
  private requests: RequestMultiplexer | undefined;

  constructor(ports: Ports, queues: readonly Command[][]) {
    this.ports = ports;
    this.queues = queues;
  }

  start(): void {
    this.requests = new RequestMultiplexer(this.ports);
    followLeadingMaster(this.ports);
    for (const queue of this.queues) this.poll(queue);
  }

  endTurn(): void {
    // Nothing is batched.
  }

  stop(done: () => void): void {
    this.requests?.close();
    done();
  }

  private poll(queue: Command[]): void {
    this.ports.clock.after(POLL_MS, () => (queue.length > 0 ? this.send(queue) : this.poll(queue)));
  }

  private send(queue: Command[]): void {
    const { endpoint, request, refusals } = queue[0]!;
    const payload = encode(request, 'json');
    this.requests!.request(`${CLUSTER}.${endpoint}`, payload, REPLY_TIMEOUT_MS, (outcome) => {
      if (outcome.kind === 'reply') queue.shift()!.onAcknowledged?.(outcome.value);
      else if (outcome.kind === 'error' && refusals?.includes(outcome.error.code)) queue.shift();
      else if (outcome.kind === 'error' && !retryableCodes.has(outcome.error.code))
        throw outcome.error;
      this.poll(queue);
    });
  }
}
