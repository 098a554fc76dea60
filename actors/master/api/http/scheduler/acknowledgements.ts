/**
 * Batches status update acknowledgements. Most clients send one at a time and wait for the
 * response, which would cost one write each. While many are outstanding they are therefore answered
 * immediately and forwarded together. If one is lost in a failover, its update is merely sent
 * again.
 */

import type { Clock, Timer } from '#actors/ports/actor.ts';
import type { Mesos } from '#protocol/mesos/messages.ts';

type Acknowledgement = Omit<Mesos<'scheduler.Call.Acknowledge'>, 'agent_id'>;

const BATCHING_THRESHOLD = 4;
const LINGER_MS = 50;

export class AcknowledgementBatcher {
  private readonly clock: Clock;
  private readonly forward: (acknowledgement: Acknowledgement) => void;
  /** The uuid of the last update sent, by task id. */
  private readonly outstanding = new Map<string, string>();
  private readonly batch: Acknowledgement[] = [];
  private timer: Timer | undefined;

  constructor(clock: Clock, forward: (acknowledgement: Acknowledgement) => void) {
    this.clock = clock;
    this.forward = forward;
  }

  onUpdateSent({ task_id, uuid }: Mesos<'TaskStatus'>): void {
    if (uuid !== undefined) this.outstanding.set(task_id.value, uuid);
  }

  receive(acknowledgement: Acknowledgement): void {
    const { task_id, uuid } = acknowledgement;
    if (this.outstanding.get(task_id.value) !== uuid) {
      // A duplicate, or an acknowledgement from the previous subscription.
      this.forward(acknowledgement);
      return;
    }
    this.outstanding.delete(task_id.value);
    this.batch.push({ task_id, uuid });
    if (this.outstanding.size >= BATCHING_THRESHOLD)
      this.timer ??= this.clock.after(LINGER_MS, () => this.flush());
    else if (this.outstanding.size === 0 || this.timer === undefined) this.flush();
  }

  /** Forwards the batch. Call this before any call that must not overtake the acknowledgements. */
  flush(): void {
    this.timer?.cancel();
    this.timer = undefined;
    for (const acknowledgement of this.batch.splice(0)) this.forward(acknowledgement);
  }
}
