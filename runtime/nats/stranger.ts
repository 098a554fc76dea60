/**
 * Whether NATS lets in a connection without credentials, at any moment: one is held, and the server throws it out when
 * that ends. So the other ports need nobody to tell them, and no timer that looks.
 */
import type { Logger } from '../../actors/ports/actor.ts';
import { MesozooError } from '../../protocol/core/errors.ts';
import { version } from '../process/version.ts';
import { connectTransport } from './nats.ts';

/** Nothing waits on this connection. */
const QUIET_MS = 120_000;
/** Each refusal is a line in the server's log. */
const AGAIN_AFTER_MS = 2_000;

export class Stranger {
  private readonly url: string;
  private readonly log: Logger;
  private firstTry: Promise<void> | undefined;
  private isIn = false;
  private mayTryAtMs = Number.POSITIVE_INFINITY;

  constructor(url: string, log: Logger) {
    this.url = url;
    this.log = log;
  }

  /** As far as is known. A no makes it try again, for who asks next. */
  isLetIn(): boolean {
    if (performance.now() >= this.mayTryAtMs) void this.tryToEnter();
    return this.isIn;
  }

  /** Waits for NATS, and for the outcome of the first try. */
  begin(): Promise<void> {
    this.firstTry ??= this.tryToEnter();
    return this.firstTry;
  }

  private async tryToEnter(): Promise<void> {
    const isFirst = this.mayTryAtMs === Number.POSITIVE_INFINITY;
    this.mayTryAtMs = Number.POSITIVE_INFINITY;
    try {
      const connected = await connectTransport({
        url: this.url,
        role: 'client',
        name: 'stranger',
        version,
        log: this.log,
        quietMs: QUIET_MS,
        thrownOut: () => {
          void connected.close();
          this.refused(true);
        },
        ended: () => this.refused(true),
      });
      this.isIn = true;
    } catch (error) {
      if (!(error instanceof MesozooError)) throw error;
      this.refused(isFirst);
    }
  }

  private refused(isNews: boolean): void {
    this.isIn = false;
    this.mayTryAtMs = performance.now() + AGAIN_AFTER_MS;
    if (isNews) this.log.info('NATS asks for credentials, so the other ports do too');
  }
}
