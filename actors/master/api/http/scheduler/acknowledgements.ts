/**
 * Most clients send one acknowledgement at a time, and wait for its answer: each would be a write of its own. So while many
 * are owed they are answered at once, and handed on together. One that is lost with the leader only repeats its update.
 */
import type { Mesos } from '../../../../../protocol/mesos/messages.ts';
import type { Clock, Timer } from '../../../../ports/actor.ts';

type Acknowledgement = Omit<Mesos<'scheduler.Call.Acknowledge'>, 'agent_id'>;

const MANY = 4;
const GATHER_MS = 50;

export class Acknowledgements {
  private readonly clock: Clock;
  private readonly take: (acknowledgement: Acknowledgement) => void;
  /** By task: the uuid that it was told last. */
  private readonly owed = new Map<string, string>();
  private readonly gathered: Acknowledgement[] = [];
  private timer: Timer | undefined;

  constructor(clock: Clock, take: (acknowledgement: Acknowledgement) => void) {
    this.clock = clock;
    this.take = take;
  }

  told({ task_id, uuid }: Mesos<'TaskStatus'>): void {
    if (uuid !== undefined) this.owed.set(task_id.value, uuid);
  }

  receive(acknowledgement: Acknowledgement): void {
    const { task_id, uuid } = acknowledgement;
    if (this.owed.get(task_id.value) !== uuid) {
      // A repeat, or of the subscription before.
      this.take(acknowledgement);
      return;
    }
    this.owed.delete(task_id.value);
    this.gathered.push({ task_id, uuid });
    if (this.owed.size >= MANY) this.timer ??= this.clock.after(GATHER_MS, () => this.handOn());
    else if (this.owed.size === 0 || this.timer === undefined) this.handOn();
  }

  /** Call before whatever must not overtake them. */
  handOn(): void {
    this.timer?.cancel();
    this.timer = undefined;
    for (const acknowledgement of this.gathered.splice(0)) this.take(acknowledgement);
  }
}
