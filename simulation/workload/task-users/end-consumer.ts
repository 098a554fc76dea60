/**
 * A consumer of `mz.task.ends`. It pauses, and returns to earlier positions, as a program does that
 * crashes. It is no target of faults, so that it takes none from the other clients.
 */

import { RequestMultiplexer } from '#actors/client/request-multiplexer.ts';
import { followLeadingMaster } from '#actors/client/server-selector.ts';
import type { Actor, Ports } from '#actors/ports/actor.ts';
import { encode } from '#protocol/core/codec.ts';
import { limits } from '#protocol/core/limits.ts';
import type { EndsReply } from '#protocol/tasks/task-ends.ts';
import type { EndChecker } from '../../checkers/tasks/ends.ts';
import type { SeededRandom } from '../../core/random.ts';
import { CLUSTER } from '../../nodes/node.ts';
import { transientCodes } from './task-client.ts';

const POLL_SECONDS = 2;
const REPLY_TIMEOUT_MS = 3000;
const RETRY_MS = 500;

export interface EndConsumerOptions {
  readonly checker: EndChecker;
  readonly random: SeededRandom;
  /** Whether the faults are over, so that the consumer should catch up. */
  readonly isRecovering: () => boolean;
}

export class EndConsumer implements Actor {
  private readonly ports: Ports;
  private readonly options: EndConsumerOptions;
  private readonly positions = ['oldest'];
  private requests: RequestMultiplexer | undefined;

  constructor(ports: Ports, options: EndConsumerOptions) {
    this.ports = ports;
    this.options = options;
  }

  start(): void {
    this.requests = new RequestMultiplexer(this.ports);
    followLeadingMaster(this.ports);
    this.read('oldest');
  }

  endTurn(): void {
    // Nothing is batched.
  }

  stop(done: () => void): void {
    this.requests?.close();
    done();
  }

  private read(after: string): void {
    const { checker, random, isRecovering } = this.options;
    const limit = isRecovering() ? limits.listPage : random.pick([2, 20, 100]);
    const payload = encode({ after, limit, timeoutSeconds: POLL_SECONDS }, 'json');
    this.requests?.request(`${CLUSTER}.task.ends`, payload, REPLY_TIMEOUT_MS, (outcome) => {
      const code = outcome.kind === 'error' ? outcome.error.code : 'TIMEOUT';
      if (outcome.kind === 'reply') this.onPage(after, outcome.value as unknown as EndsReply);
      else if (transientCodes.has(code)) this.ports.clock.after(RETRY_MS, () => this.read(after));
      else checker.onRefusal(after, code);
    });
  }

  private onPage(after: string, page: EndsReply): void {
    const { checker, random, isRecovering } = this.options;
    checker.onPage(after, page);
    this.positions.push(page.position);
    if (isRecovering() || random.chance(0.7)) this.read(page.position);
    else
      this.ports.clock.after(random.between(0, 3000), () => this.read(random.pick(this.positions)));
  }
}
