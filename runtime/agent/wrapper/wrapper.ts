/** The agent's handle on one wrapper process. wrapper.pl describes the wrapper and the protocol. */
import type { Socket } from 'node:net';
import { forkAs } from './launcher.ts';
import { encodeRequest, type WrapperRequest } from './request.ts';

/** Either `failed` is called, or `started` and then `ended`. runs.ts parses the records. */
export interface Job {
  readonly request: WrapperRequest;
  /** The process that checks the request's directories. */
  checkingPid?: number;
  /** The prerequisite whose check has failed, by its index, and the verdict of probe.pl. */
  lacking?: { readonly index: number; readonly verdict: string };
  /** `record` is the exit record; it is missing if the wrapper was killed. */
  failed(reason: string, record?: string): void;
  started(record: string): void;
  /** Without a record the wrapper was killed, and the command may still be running. */
  ended(record: string | undefined): void;
}

export interface WrapperOptions {
  /**
   * A shell script that provides standard input. Such a wrapper runs one job, which ends when the
   * shell exits.
   */
  readonly shell?: readonly [
    script: 'stream.sh' | 'terminal.sh',
    runDirectory: string,
    ...terminal: string[],
  ];
  /** Called when the process is ready for requests. */
  ready?(): void;
  /** Called when the wrapper can accept the next job. */
  free?(): void;
  /**
   * Called when the process has exited. `unread` is a job that a reused wrapper never read; none of
   * its handlers has been called.
   */
  gone?(unread?: Job): void;
}

export class Wrapper {
  /** The number of jobs submitted so far. */
  jobs = 0;
  lastRequest: WrapperRequest | undefined;
  private readonly options: WrapperOptions;
  private socket: Socket | undefined;
  private isRetired = false;
  private current: { job: Job; hasStarted?: true; failure?: string; end?: string } | undefined;
  private buffered = '';

  constructor(options: WrapperOptions) {
    this.options = options;
    forkAs(options.shell ?? ['wrapper']).then(
      (socket) => this.listen(socket),
      (error: Error) => this.onClose(error.message),
    );
  }

  /** Sends the job to the wrapper process, which starts the command. */
  submit(job: Job): void {
    this.jobs += 1;
    this.current = { job };
    this.send(job.request);
  }

  /** Makes the wrapper exit once it is idle. */
  retire(): void {
    this.isRetired = true;
    this.socket?.end();
  }

  private send(request: WrapperRequest): void {
    // The wrapper is still being forked. `listen` then sends the request.
    if (this.socket === undefined) return;
    this.socket.write(encodeRequest(request, this.lastRequest));
    this.lastRequest = request;
  }

  private listen(socket: Socket): void {
    this.socket = socket.unref().setEncoding('utf8');
    this.socket.on('data', (text: string) => {
      const lines = (this.buffered + text).split('\n');
      this.buffered = lines.pop()!;
      for (const line of lines) this.handleLine(line);
    });
    // `hadError` means EPIPE or ECONNRESET: the wrapper exited with unread data.
    this.socket.on('close', (hadError) => this.onClose('the wrapper was killed', hadError));
    if (this.current !== undefined) this.send(this.current.job.request);
    if (this.isRetired) socket.end();
  }

  private handleLine(line: string): void {
    const { current, options } = this;
    if (line === 'ready') options.ready?.();
    else if (current === undefined) return;
    else if (line.startsWith('checking ')) current.job.checkingPid = Number(line.split(' ')[1]);
    else if (line.startsWith('lacks ')) {
      const [, index, ...verdict] = line.split(' ');
      current.job.lacking = { index: Number(index), verdict: verdict.join(' ') };
    } else if (line.startsWith('started ')) {
      current.hasStarted = true;
      current.job.started(line.slice('started '.length));
    } else if (line.startsWith('ended ')) {
      current.end = line.slice('ended '.length);
      if (options.shell !== undefined) this.retire();
      else {
        this.finish('the command was killed before it started');
        // A wrapper that could not kill all processes accepts no more jobs.
        if (line.includes(' clean')) options.free?.();
      }
    } else current.failure = line.replace(/^failed /, '').replaceAll('\0', '\n');
  }

  private onClose(reason: string, isUnread = false): void {
    const { current } = this;
    // A reused wrapper may have died while it was idle. It has then never read the job, which can
    // safely go to another one. If a new wrapper dies, the job fails, or it could be retried for
    // ever.
    const unread = isUnread && this.jobs > 1 && !current?.hasStarted ? current?.job : undefined;
    if (unread === undefined) this.finish(reason);
    this.options.gone?.(unread);
  }

  private finish(defaultFailure: string): void {
    const { current } = this;
    this.current = undefined;
    if (current?.hasStarted) current.job.ended(current.end);
    else current?.job.failed(current.failure ?? defaultFailure, current.end);
  }
}
