/**
 * Computes the due times of a cron expression. Croner is given no callback, so it sets no timers.
 */
import { Cron } from 'croner';
import { MesozooError } from '#protocol/core/errors.ts';
import { isTimeZone } from '#protocol/core/time-zones.ts';
import { DAY_MS } from '#protocol/core/units.ts';

const EXPECTED =
  'expected minute, hour, day, month and weekday, such as "30 2 * * mon-fri", or @hourly, @daily, @weekly, @monthly';

/** The first and last value of the minute, hour, day, month and weekday. */
const FIELD_RANGES = [
  [0, 59],
  [0, 23],
  [1, 31],
  [1, 12],
  [0, 7],
] as const;

interface Crons {
  readonly zoned: Cron;
  /** For fixed times: the same schedule without a zone, which also yields skipped local times. */
  readonly local: Cron | undefined;
}

/** A Cron takes 80 kB for its table of years, so only those of the last used calendar are kept. */
let lastUsed: { readonly calendar: Calendar; readonly crons: Crons } | undefined;
/** By the zone's name in lower case. Each takes 30 kB. */
const zoneFormats = new Map<string, Intl.DateTimeFormat>();

export class Calendar {
  /** Whether it names times of day, rather than a period such as every 15 minutes. */
  readonly hasFixedTimes: boolean;
  private readonly createCrons: () => Crons;
  private readonly zone: Intl.DateTimeFormat;

  /** Throws BAD_REQUEST for an invalid expression or time zone. */
  constructor(expression: string, timeZone: string) {
    this.zone = getZoneFormat(timeZone);
    // Croner would parse this as a date.
    if (expression.includes(':'))
      throw createExpressionError(expression, 'use submit --begin to run a task once');
    const words = expression.trim().split(/\s+/);
    const seconds = words.splice(0, words.length > FIELD_RANGES.length ? 1 : 0);
    const fields = words.map((word, at) => normalizeField(word, FIELD_RANGES[at]));
    const createCron = (timezone: string) =>
      new Cron([...seconds, ...fields].join(' '), {
        // As in Vixie cron, day and weekday are alternatives only if neither begins with "*".
        domAndDow: [fields[2], fields[4]].some((field) => field?.startsWith('*')),
        timezone,
        // As in Vixie cron, "30 2,14 * * *" runs only once in the night of a daylight saving
        // change.
        fixedTimeRule: 'no-wildcard',
      });
    const isFixed = fields.slice(0, 2).every((field) => /^\d/.test(field));
    this.hasFixedTimes = isFixed || /^@(?!hourly)/i.test(expression.trim());
    this.createCrons = () => ({
      zoned: createCron(timeZone),
      local: isFixed ? createCron('UTC') : undefined,
    });
    try {
      this.getCrons();
    } catch (error) {
      throw createExpressionError(
        expression,
        (error as Error).message.replace(/^Cron\w*: |\.$/g, ''),
      );
    }
  }

  /** Returns the first due time after `wallMs`, or undefined if there is none. */
  after(wallMs: number): number | undefined {
    return this.findMidnightCatchUp(wallMs) ?? findNextRun(this.getCrons().zoned, wallMs);
  }

  private getCrons(): Crons {
    if (lastUsed?.calendar !== this) lastUsed = { calendar: this, crons: this.createCrons() };
    return lastUsed.crons;
  }

  /**
   * Returns midnight if the next fixed time is in a daylight saving gap that ends then, as in
   * America/Nuuk. Croner makes up a skipped time only within the same day.
   */
  private findMidnightCatchUp(wallMs: number): number | undefined {
    const { local } = this.getCrons();
    const localMs = local && findNextRun(local, wallMs + this.getOffsetMs(wallMs));
    if (localMs === undefined) return undefined;
    const localMidnightMs = (Math.floor(localMs / DAY_MS) + 1) * DAY_MS;
    const midnightMs = localMidnightMs - this.getOffsetMs(localMidnightMs + DAY_MS);
    const gapMs = this.getOffsetMs(midnightMs) - this.getOffsetMs(midnightMs - 1);
    return localMidnightMs - localMs <= gapMs ? midnightMs : undefined;
  }

  private getOffsetMs(wallMs: number): number {
    const [, sign, hours = 0, minutes = 0] =
      /([+-])(\d+):(\d+)/.exec(this.zone.format(wallMs)) ?? [];
    return (sign === '-' ? -60_000 : 60_000) * (Number(hours) * 60 + Number(minutes));
  }
}

/**
 * Returns the calendar of a new schedule. Throws BAD_REQUEST, also for what would be misread but
 * keeps its meaning in a stored schedule.
 */
export function createCheckedCalendar(expression: string, timeZone: string): Calendar {
  if (!isTimeZone(timeZone)) throw createZoneError(timeZone);
  // Every expression of Quartz or AWS has a "?". Their weekdays start at 1 for Sunday, and the
  // sixth field of AWS is the year.
  if (expression.includes('?'))
    throw createExpressionError(
      expression,
      'write * instead of ?, and note that weekday 1 is Monday',
    );
  return new Calendar(expression, timeZone);
}

function findNextRun(cron: Cron, wallMs: number): number | undefined {
  return cron.nextRun(new Date(wallMs))?.getTime();
}

/**
 * Rewrites a field so that Croner reads it as Vixie cron does (tests/cron/). There, only a leading
 * "*" makes a field a wildcard, and a step may exceed the range. Croner rejects invalid terms.
 */
function normalizeField(field: string, range: readonly [number, number] | undefined): string {
  if (range === undefined) return field;
  const [min, max] = range;
  const normalizeTerm = (term: string, at: number) => {
    const match = /^(?:\*|(\d+)-(\d+))(?:\/(\d+))?$/.exec(term);
    if (match === null) return term;
    const [first, last, step] = [match[1] ?? min, match[2] ?? max, match[3] ?? 1].map(Number) as [
      number,
      number,
      number,
    ];
    if (step === 0 || first < min || first > last || last > max) return term;
    // The weekdays 0 and 7 are the same day.
    const count = max === 7 ? 7 : max - min + 1;
    if (at === 0 && term.startsWith('*')) return step > count ? `*/${count}` : term;
    const length = Math.floor((last - first) / step) + 1;
    return Array.from({ length }, (_, index) => first + index * step).join();
  };
  return field.split(',').map(normalizeTerm).join();
}

function getZoneFormat(timeZone: string): Intl.DateTimeFormat {
  const key = timeZone.toLowerCase();
  try {
    if (!zoneFormats.has(key))
      zoneFormats.set(key, new Intl.DateTimeFormat('en', { timeZone, timeZoneName: 'longOffset' }));
    return zoneFormats.get(key)!;
  } catch {
    throw createZoneError(timeZone);
  }
}

function createExpressionError(expression: string, reason: string): MesozooError {
  return new MesozooError(
    'BAD_REQUEST',
    `the schedule ${JSON.stringify(expression)} is not valid (${reason}): ${EXPECTED}`,
  );
}

function createZoneError(timeZone: string): MesozooError {
  return new MesozooError(
    'BAD_REQUEST',
    `there is no time zone ${JSON.stringify(timeZone)}: expected a name such as Europe/Berlin or UTC`,
  );
}
