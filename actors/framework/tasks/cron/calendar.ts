/**
 * Computes the due times of a cron expression. Croner is given no callback, so it sets no timers.
 */
import { Cron } from 'croner';
import { MesozooError } from '../../../../protocol/core/errors.ts';

const EXPECTED =
  'expected minute, hour, day, month and weekday, such as "30 2 * * mon-fri", or @hourly, @daily, @weekly, @monthly';

export class Calendar {
  private readonly cron: Cron;

  /** Throws BAD_REQUEST for an invalid expression or time zone. */
  constructor(expression: string, timeZone: string) {
    validateZone(timeZone);
    const invalid = (reason: string) =>
      new MesozooError(
        'BAD_REQUEST',
        `the schedule ${JSON.stringify(expression)} is not valid (${reason}): ${EXPECTED}`,
      );
    // Croner would parse this as a date.
    if (expression.includes(':')) throw invalid('use submit --begin to run a task once');
    try {
      this.cron = new Cron(expression.trim(), {
        timezone: timeZone,
        // As in Vixie cron, "30 2,14 * * *" runs only once in the night of a daylight saving
        // change.
        fixedTimeRule: 'no-wildcard',
      });
    } catch (error) {
      throw invalid((error as Error).message.replace(/^Cron\w*: |\.$/g, ''));
    }
  }

  /** Returns the first due time after `wallMs`, or undefined if there is none. */
  after(wallMs: number): number | undefined {
    return this.cron.nextRun(new Date(wallMs))?.getTime();
  }
}

function validateZone(timeZone: string): void {
  try {
    new Intl.DateTimeFormat('en', { timeZone });
  } catch {
    throw new MesozooError(
      'BAD_REQUEST',
      `there is no time zone ${JSON.stringify(timeZone)}: expected a name such as Europe/Berlin or UTC`,
    );
  }
}
