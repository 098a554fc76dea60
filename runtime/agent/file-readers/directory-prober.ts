/**
 * Checks whether a directory exists on this host and fingerprints it, with the permissions of the
 * requesting user.
 */
import type { Processes } from '#actors/ports/processes.ts';
import { fingerprintDirectory, removeMarker } from './directory-fingerprint.ts';
import { ReaderPool } from './reader-pool.ts';

type ProbeRequest = Parameters<Processes['probeDirectory']>[0];
type ProbeCallback = Parameters<Processes['probeDirectory']>[1];

/**
 * A remote file system may hang, and each blocked probe occupies one of Node's four I/O threads.
 * The other two are kept for the agent's own files.
 */
const CONCURRENCY = 2;
const WAITING_MAX = 1000;
/**
 * The submitter normally removes its marker file. The agent removes it after this time in case the
 * submitter was killed.
 */
const MARKER_TTL_MS = 600_000;

export class DirectoryProber {
  private readonly readers = new ReaderPool();
  private readonly waiting: (() => void)[] = [];
  private inFlight = 0;

  request(request: ProbeRequest, done: ProbeCallback): void {
    if (this.waiting.length >= WAITING_MAX) setImmediate(done, {});
    else this.waiting.push(() => this.begin(request, done));
    this.next();
  }

  close(): void {
    this.readers.close();
  }

  private next(): void {
    if (this.inFlight < CONCURRENCY) this.waiting.shift()?.();
  }

  private begin(request: ProbeRequest, done: ProbeCallback): void {
    this.inFlight += 1;
    void this.fingerprintAs(request)
      .then(
        (fingerprint) => (fingerprint === undefined ? {} : { fingerprint }),
        (error: Error) => ({ error: error.message }),
      )
      .then((found) => {
        this.inFlight -= 1;
        this.next();
        done(found);
      });
  }

  /** Rejects if the agent cannot switch to the account. */
  private async fingerprintAs({
    path,
    markerFile,
    account,
  }: ProbeRequest): Promise<string | undefined> {
    const read = (await this.readers.resolveOtherUser(account)) && this.readers.forAccount(account);
    const fingerprint = await (read
      ? read('fingerprintDirectory', path, markerFile)
      : fingerprintDirectory(path, markerFile));
    if (fingerprint === undefined || markerFile === undefined) return fingerprint;
    const remove = async () => {
      // The marker is usually gone already; check before starting a reader process.
      if ((await fingerprintDirectory(path, markerFile)) === undefined) return;
      await (read ? read('removeMarker', path, markerFile) : removeMarker(path, markerFile));
    };
    // A leftover marker is harmless: it is empty, and its name is never reused.
    setTimeout(() => remove().catch(() => undefined), MARKER_TTL_MS).unref();
    return fingerprint;
  }
}
