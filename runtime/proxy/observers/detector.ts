/** The first observer of a TCP connection. It chooses the next one by the client's first bytes. */
import { Http1Observer, isHttp1 } from './http1.ts';
import { Http2Observer, isHttp2 } from './http2.ts';
import { type Activity, type Observer, OPAQUE_OBSERVER, type SwitchObserver } from './observer.ts';
import { isPostgres, PostgresObserver } from './postgres.ts';

/** The first bytes of a younger connection are probably on their way. */
const SILENT_MS = 1000;
/** A server of HTTP/2 may send its settings before the client has spoken. */
const GREETING_BYTES_MAX = 1024;

export class ProtocolDetector implements Observer {
  readonly isStateless = true;
  private readonly switchTo: SwitchObserver;
  private readonly startMs = performance.now();
  private greeting: Buffer = Buffer.alloc(0);

  constructor(switchTo: SwitchObserver) {
    this.switchTo = switchTo;
  }

  onClientData(chunk: Buffer): void {
    const next = this.detect(chunk);
    this.switchTo(next);
    next.onClientData(chunk);
  }

  onServerData(chunk: Buffer): void {
    this.greeting = Buffer.concat([this.greeting, chunk.subarray(0, GREETING_BYTES_MAX)]);
    if (this.greeting.length >= GREETING_BYTES_MAX) this.switchTo(OPAQUE_OBSERVER);
  }

  getActivity(): Activity {
    if (this.greeting.length > 0) return 'busy';
    return performance.now() - this.startMs < SILENT_MS ? 'busy' : 'idle';
  }

  private detect(chunk: Buffer): Observer {
    if (isHttp2(chunk)) {
      const observer = new Http2Observer();
      observer.onServerData(this.greeting);
      return observer;
    }
    if (this.greeting.length > 0) return OPAQUE_OBSERVER;
    if (isPostgres(chunk)) return new PostgresObserver(this.switchTo);
    return isHttp1(chunk) ? new Http1Observer(this.switchTo) : OPAQUE_OBSERVER;
  }
}
