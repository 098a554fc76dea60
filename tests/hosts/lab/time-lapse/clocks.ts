/** The clocks of a lab's hosts, which shift-clock.c reads. */
import { closeSync, ftruncateSync, openSync, symlinkSync, writeFileSync, writeSync } from 'node:fs';
import { join } from 'node:path';
import type { LabHost } from '../host.ts';
import type { Lab } from '../lab.ts';
import { quote, runOk } from '../shell.ts';

export const DAY_SECONDS = 86_400;
/** Even a clock that is a year behind must show the real future; see `shift_stamp`. */
const START_DAYS_AHEAD = 400;
const [HEADER_BYTES, STEP_BYTES, STEPS_MAX] = [8, 24, 8192];

interface HostClock {
  readonly descriptor: number;
  steps: number;
  errorSeconds: number;
}

export class Clocks {
  /** The number of days that have passed. */
  day = 0;
  private readonly lab: Lab;
  private readonly clocks = new Map<LabHost, HostClock>();
  /** Each day begins at 08:00 UTC, so that the drill's real hours do not cross a midnight. */
  private readonly startSeconds =
    START_DAYS_AHEAD * DAY_SECONDS + 8 * 3600 - (Math.floor(Date.now() / 1000) % DAY_SECONDS);

  constructor(lab: Lab) {
    this.lab = lab;
  }

  async compile(): Promise<void> {
    const source = quote(join(import.meta.dirname, 'shift-clock.c'));
    await runOk(`gcc -O2 -shared -fPIC -o ${this.lab.outside}/shift-clock.so ${source}`);
  }

  /** Programs that start on the host from now on have the drill's time. */
  install(host: LabHost): void {
    const descriptor = openSync(join(this.lab.outside, `clock-${host.name}`), 'w');
    ftruncateSync(descriptor, HEADER_BYTES + STEPS_MAX * STEP_BYTES);
    this.clocks.set(host, { descriptor, steps: 0, errorSeconds: 0 });
    this.setError(host, 0);
    symlinkSync(`/mnt/clock-${host.name}`, host.path('/etc/shifted-clock'));
    writeFileSync(host.path('/etc/ld.so.preload'), '/mnt/shift-clock.so\n');
  }

  advanceOneDay(): void {
    this.day += 1;
    for (const clock of this.clocks.values()) this.appendStep(clock);
  }

  /** Sets the host's wall clock wrong, or right with 0. Its uptime does not follow. */
  setError(host: LabHost, errorSeconds: number): void {
    this.appendStep(Object.assign(this.clocks.get(host)!, { errorSeconds }));
  }

  /** Returns the date of a day of the drill, as YYYY-MM-DD. */
  formatDate(day: number): string {
    const offsetSeconds = this.startSeconds + day * DAY_SECONDS;
    return new Date(Date.now() + offsetSeconds * 1000).toISOString().slice(0, 10);
  }

  close(): void {
    for (const { descriptor } of this.clocks.values()) closeSync(descriptor);
  }

  /** The count is written last, so that no reader sees half a step. */
  private appendStep(clock: HostClock): void {
    const write = (position: number, numbers: number[]) => {
      const bytes = BigInt64Array.from(numbers, BigInt);
      writeSync(clock.descriptor, bytes, 0, bytes.byteLength, position);
    };
    const ageSeconds = this.day * DAY_SECONDS;
    const wallSeconds = this.startSeconds + ageSeconds + clock.errorSeconds;
    write(HEADER_BYTES + clock.steps * STEP_BYTES, [Date.now(), wallSeconds, ageSeconds]);
    clock.steps += 1;
    write(0, [clock.steps]);
  }
}
