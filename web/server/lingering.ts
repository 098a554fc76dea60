/** Creates an object on its first use, and ends it when it has not been used for a while. */
import type { Clock, Timer } from '../../actors/ports/actor.ts';

export class Lingering<Value extends { end(): void }> {
  private readonly clock: Clock;
  private readonly lingerMs: number;
  private readonly create: () => Value;
  private value: Value | undefined;
  private timer: Timer | undefined;

  constructor(clock: Clock, lingerMs: number, create: () => Value) {
    this.clock = clock;
    this.lingerMs = lingerMs;
    this.create = create;
  }

  use(): Value {
    this.timer?.cancel();
    this.timer = this.clock.after(this.lingerMs, () => this.end());
    this.value ??= this.create();
    return this.value;
  }

  end(): void {
    this.timer?.cancel();
    this.value?.end();
    this.value = undefined;
  }
}
