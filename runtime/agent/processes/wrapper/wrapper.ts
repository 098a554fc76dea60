/** One wrapper, as the agent sees it: wrapper.pl says what it does, and what the two tell each other. */
import type { Socket } from 'node:net';
import { type Order, orderMessageOf } from './command.ts';
import { forkAs } from './launcher.ts';

/** Either `failed` is called, or `started` and then `ended`. Notes are read by runs.ts. */
export interface Job {
  readonly order: Order;
  /** `note`: of its end, unless the wrapper was killed. */
  failed(why: string, note?: string): void;
  started(note: string): void;
  /** Without a note the wrapper was killed: the command may well go on. */
  ended(note: string | undefined): void;
}

export interface WrapperOptions {
  /** A shell that gives it a standard input. Such a wrapper is good for one job, which is over when the shell is. */
  readonly around?: readonly [
    script: 'stream.sh' | 'terminal.sh',
    run: string,
    ...terminal: string[],
  ];
  /** Its process has begun to take orders. */
  ready?(): void;
  /** It can take the next job. */
  free?(): void;
  /** `unread`: a job that it was given after others, and died without reading. Nobody has been told anything of it. */
  gone?(unread?: Job): void;
}

export class Wrapper {
  /** That it was given. */
  jobs = 0;
  private readonly options: WrapperOptions;
  private socket: Socket | undefined;
  private isDismissed = false;
  private current: { job: Job; hasStarted?: true; failure?: string; end?: string } | undefined;
  private heard = '';
  private lastOrder: Order | undefined;

  constructor(options: WrapperOptions) {
    this.options = options;
    forkAs(options.around ?? ['wrapper']).then(
      (socket) => this.listen(socket),
      (error: Error) => this.lose(error.message),
    );
  }

  run(job: Job): void {
    this.jobs += 1;
    this.current = { job };
    this.send(job.order);
  }

  /** It ends once it has no job. */
  dismiss(): void {
    this.isDismissed = true;
    this.socket?.end();
  }

  private send(order: Order): void {
    if (this.socket === undefined) return;
    this.socket.write(orderMessageOf(order, this.lastOrder));
    this.lastOrder = order;
  }

  private listen(socket: Socket): void {
    this.socket = socket.unref().setEncoding('utf8');
    this.socket.on('data', (text: string) => {
      const lines = (this.heard + text).split('\n');
      this.heard = lines.pop()!;
      for (const line of lines) this.hear(line);
    });
    // EPIPE or ECONNRESET: the other end was closed before all was read.
    this.socket.on('close', (hadError) => this.lose('the wrapper was killed', hadError));
    if (this.current !== undefined) this.send(this.current.job.order);
    if (this.isDismissed) socket.end();
  }

  private hear(line: string): void {
    const { current, options } = this;
    if (line === 'ready') options.ready?.();
    else if (current === undefined) return;
    else if (line.startsWith('started ')) {
      current.hasStarted = true;
      current.job.started(line.slice('started '.length));
    } else if (line.startsWith('ended ')) {
      current.end = line.slice('ended '.length);
      if (options.around !== undefined) this.dismiss();
      else {
        this.finish('the command was killed before it began');
        // One that could not end everything takes no more.
        if (line.includes(' clean')) options.free?.();
      }
    } else current.failure = line.replace(/^failed /, '').replaceAll('\0', '\n');
  }

  private lose(why: string, isUnread = false): void {
    const { current } = this;
    const unread = isUnread && this.jobs > 1 && !current?.hasStarted ? current?.job : undefined;
    if (unread === undefined) this.finish(why);
    this.options.gone?.(unread);
  }

  private finish(whyNotStarted: string): void {
    const { current } = this;
    this.current = undefined;
    if (current?.hasStarted) current.job.ended(current.end);
    else current?.job.failed(current.failure ?? whyNotStarted, current.end);
  }
}
