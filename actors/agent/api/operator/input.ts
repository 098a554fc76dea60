/** ATTACH_CONTAINER_INPUT: a body of records, of which the first names the container. It is answered at its end. */
import { MesozooError } from '../../../../protocol/core/errors.ts';
import { RECORDIO_TYPE } from '../../../../protocol/mesos/codec/codec.ts';
import { RecordReader } from '../../../../protocol/mesos/codec/recordio.ts';
import type { Mesos } from '../../../../protocol/mesos/messages.ts';
import type { HttpAnswer, HttpUploadHandlers, Timer } from '../../../ports/actor.ts';
import { emptyAnswer, textAnswer } from '../../../shared/http/answers.ts';
import type { Console } from '../../exec/consoles/console.ts';
import { WINDOW_BYTES } from '../stream-slots.ts';
import { attachable, sizeOf } from './attaching.ts';
import type { Exchange } from './exchange.ts';
import { validCall } from './validation.ts';

const RECORD_BYTES_MAX = 2 * 1024 * 1024;
const FIRST_RECORD_MS = 30_000;
/** After the container's end. Mesos' command line shows no output before it could send its first records. */
const LINGER_MS = 1000;

export class AttachedInput implements HttpUploadHandlers {
  private readonly exchange: Exchange;
  private readonly records = new RecordReader(RECORD_BYTES_MAX);
  private readonly release: () => void;
  private console: Console | undefined;
  private waiting: { cancel(): void } | undefined;
  private endVisit: (() => void) | undefined;
  private timer: Timer;
  private isAnswered = false;

  constructor(exchange: Exchange) {
    this.exchange = exchange;
    this.release = exchange.context.slots.take();
    this.timer = this.answerAfter(
      FIRST_RECORD_MS,
      textAnswer(408, 'Expecting a first record that names the container'),
    );
  }

  readonly data = (bytes: Uint8Array): void => {
    try {
      for (const record of this.records.push(bytes)) if (!this.isAnswered) this.take(record);
    } catch (error) {
      if (!(error instanceof MesozooError)) throw error;
      this.answer(textAnswer(400, error.message));
    }
  };

  /** The container's input stays open for the next client. */
  readonly end = (): void =>
    this.answer(
      this.console ? emptyAnswer(200) : textAnswer(400, 'Received EOF while reading request body'),
    );

  private take(record: Uint8Array): void {
    const { type, attach_container_input: input } = validCall(record, this.exchange.callType);
    const expected = this.console ? 'PROCESS_IO' : 'CONTAINER_ID';
    if (type !== 'ATTACH_CONTAINER_INPUT')
      this.answer(
        textAnswer(
          415,
          `Streaming 'Content-Type' ${RECORDIO_TYPE} is not supported for ${type} call`,
        ),
      );
    else if (input!.type !== expected)
      this.answer(textAnswer(400, `Expecting 'attach_container_input.type' to be ${expected}`));
    else if (this.console) this.pass(this.console, input!.process_io!);
    else this.attach(input!.container_id!);
  }

  private attach(id: Mesos<'ContainerID'>): void {
    const { context, request } = this.exchange;
    const found = attachable(context, id);
    if ('status' in found) this.answer(found);
    else if (found.writer)
      this.answer(textAnswer(409, 'Multiple input connections are not allowed'));
    else {
      this.timer.cancel();
      this.console = found;
      const expel = (why: string) => this.answer(textAnswer(403, why));
      this.endVisit = context.visit(context.consoles.attemptOf(id), expel);
      found.writer = { drained: () => request.upload!.resume() };
      this.waiting = found.whenEnded(() => {
        this.timer = this.answerAfter(LINGER_MS, emptyAnswer(200));
      });
    }
  }

  private pass(console: Console, { type, data, control }: Mesos<'agent.ProcessIO'>): void {
    if (type === 'CONTROL') {
      const size = control!.tty_info && sizeOf(control!.tty_info);
      if (size) console.resize(size);
      return;
    }
    const { input } = console;
    // A client that is cut off while it waits could else add a record with each new connection.
    if (input.waitingBytes > 2 * RECORD_BYTES_MAX) {
      this.answer(textAnswer(503, 'The container does not read its input: try again later'));
      return;
    }
    const bytes = Buffer.from(data!.data!, 'base64');
    if (bytes.length > 0) input.write(bytes);
    // Clients send this also when they detach from a terminal; there only Ctrl-D ends the input.
    else if (console.streams === 'pipes') input.end();
    if (input.waitingBytes >= WINDOW_BYTES) this.exchange.request.upload!.pause();
  }

  private answerAfter(delayMs: number, answer: HttpAnswer): Timer {
    return this.exchange.context.ports.clock.after(delayMs, () => this.answer(answer));
  }

  private answer(answer: HttpAnswer): void {
    if (this.isAnswered) return;
    this.isAnswered = true;
    this.timer.cancel();
    this.waiting?.cancel();
    this.release();
    this.endVisit?.();
    if (this.console) this.console.writer = undefined;
    this.exchange.reply(answer);
  }
}
