/** The totals of a campaign, which also decide the profile that runs next. */
import { type Situation, Situations, situationNames } from '../core/situations.ts';
import type { ProfileName } from '../faults/profile.ts';
import type { Job, Outcome } from './campaign.ts';

/** Counted in seeds, because a slow machine reaches less in the same time. */
export const LONG_CAMPAIGN_SEEDS = 5_000;

interface ProfileTotals {
  readonly name: ProfileName;
  started: number;
  finished: number;
  cpuMs: number;
}

export function formatCommand({ seed, profile }: Job): string {
  return `npm run simulate -- --seed ${seed} --profile ${profile}`;
}

export class Tally {
  readonly failed: Job[] = [];
  seeds = 0;
  cpuMs = 0;
  private readonly situations = new Situations();
  private readonly profiles: readonly ProfileTotals[];

  constructor(profiles: readonly ProfileName[]) {
    this.profiles = profiles.map((name) => ({ name, started: 0, finished: 0, cpuMs: 0 }));
  }

  /** Returns the profile that has had the least cpu time, so that cheap ones get more seeds. */
  startProfile(): ProfileName {
    // Seeds in progress count with the profile's mean.
    const estimateMs = ({ started, finished, cpuMs }: ProfileTotals) =>
      started * (finished === 0 ? 1000 : cpuMs / finished);
    const least = this.profiles.reduce((a, b) => (estimateMs(b) < estimateMs(a) ? b : a));
    least.started++;
    return least.name;
  }

  add({ seed, profile, cpuMs, result, failures }: Outcome): void {
    const totals = this.profiles.find(({ name }) => name === profile)!;
    totals.finished++;
    totals.cpuMs += cpuMs;
    this.seeds++;
    this.cpuMs += cpuMs;
    if (failures.length > 0) this.failed.push({ seed, profile });
    for (const name of situationNames) this.situations.reach(name, result?.situations[name] ?? 0);
  }

  listUnreached(): Situation[] {
    return situationNames.filter((name) => !this.situations.counts[name]);
  }

  /** A shorter campaign may miss a situation by chance. */
  get isLong(): boolean {
    return this.seeds >= LONG_CAMPAIGN_SEEDS;
  }

  format(): string {
    const column = (value: number) => value.toFixed(0).padStart(8);
    return [
      '   seeds   cpu s  profile',
      ...this.profiles.map(
        ({ name, finished, cpuMs }) => `${column(finished)}${column(cpuMs / 1000)}  ${name}`,
      ),
      '',
      '   times  situation',
      ...situationNames.map((name) => `${column(this.situations.counts[name] ?? 0)}  ${name}`),
      '',
      `${this.seeds} seeds in ${(this.cpuMs / 1000).toFixed(1)} cpu seconds, ${this.failed.length} failed`,
      ...this.failed.map((job) => `  ${formatCommand(job)}`),
    ].join('\n');
  }
}
