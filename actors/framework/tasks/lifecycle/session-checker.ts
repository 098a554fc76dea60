/**
 * Asks the quorum which sessions have ended. One linearizable read is in flight at a time, and the
 * checks that arrive meanwhile share the next one.
 */

import type { CoordClient } from '#actors/client/contract.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { limits } from '#protocol/core/limits.ts';

interface Check {
  readonly ids: readonly string[];
  readonly next: () => void;
  readonly refuse: (error: MesozooError) => void;
}

export class SessionChecker {
  /** The sessions that the latest successful read did not find. */
  ended: ReadonlySet<string> = new Set();
  private readonly client: Pick<CoordClient, 'request'>;
  /** Oldest first, including those of the read in flight. */
  private readonly checks: Check[] = [];

  constructor(client: Pick<CoordClient, 'request'>) {
    this.client = client;
  }

  /**
   * Calls `next` while `ended` covers `ids`, or `refuse` with UNAVAILABLE, TOO_MANY_REQUESTS or the
   * error that `next` has thrown. Without ids, it only calls `next`, synchronously.
   */
  check(ids: Check['ids'], next: Check['next'], refuse: Check['refuse']): void {
    if (ids.length === 0) next();
    else if (this.checks.length >= limits.operationsWaiting)
      refuse(new MesozooError('TOO_MANY_REQUESTS'));
    else if (this.checks.push({ ids, next, refuse }) === 1) this.read();
  }

  private read(): void {
    const count = this.checks.length;
    const ids = [...new Set(this.checks.flatMap((check) => check.ids))];
    this.client.request('sessions', { ids, linearizable: true }, (result) => {
      const answered = this.checks.splice(0, count);
      if (this.checks.length > 0) this.read();
      if (result.ok) this.ended = new Set(result.value.ended);
      for (const { next, refuse } of answered) {
        try {
          if (!result.ok)
            throw new MesozooError('UNAVAILABLE', 'lease: cannot check the session now: try again');
          next();
        } catch (error) {
          if (!(error instanceof MesozooError)) throw error;
          refuse(error);
        }
      }
    });
  }
}
