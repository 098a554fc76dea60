/** When a cron expression is due. Croner only calculates here: it is given no function, and so sets no timer. */
import { Cron } from 'croner';
import { MesozooError } from '../../../../protocol/core/errors.ts';

const EXPECTED =
  'expected minute, hour, day, month and weekday, such as "30 2 * * mon-fri", or @hourly, @daily, @weekly, @monthly';

export class Calendar {
  private readonly cron: Cron;

  /** Throws BAD_REQUEST for an expression or a zone that is none. */
  constructor(expression: string, timeZone: string) {
    checkZone(timeZone);
    const wrong = (why: string) =>
      new MesozooError(
        'BAD_REQUEST',
        `the schedule ${JSON.stringify(expression)} is not valid (${why}): ${EXPECTED}`,
      );
    // Croner would take it for a date.
    if (expression.includes(':')) throw wrong('for one moment there is submit --begin');
    try {
      this.cron = new Cron(expression.trim(), {
        timezone: timeZone,
        // As Vixie cron: "30 2,14 * * *" too runs once in a night in which clocks are changed.
        fixedTimeRule: 'no-wildcard',
      });
    } catch (error) {
      throw wrong((error as Error).message.replace(/^Cron\w*: |\.$/g, ''));
    }
  }

  /** The first time that is later than `wallMs`; undefined where none comes. */
  after(wallMs: number): number | undefined {
    return this.cron.nextRun(new Date(wallMs))?.getTime();
  }
}

function checkZone(timeZone: string): void {
  try {
    new Intl.DateTimeFormat('en', { timeZone });
  } catch {
    throw new MesozooError(
      'BAD_REQUEST',
      `there is no time zone ${JSON.stringify(timeZone)}: expected a name such as Europe/Berlin or UTC`,
    );
  }
}
