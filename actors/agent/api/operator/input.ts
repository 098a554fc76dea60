/**
 * ATTACH_CONTAINER_INPUT: the request body is a stream of records, and the first names the
 * container. The response is sent when the body ends.
 */

import type { HttpResponse, HttpUploadHandlers, Timer } from '#actors/ports/actor.ts';
import { emptyResponse, textResponse } from '#actors/shared/http/responses.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { RECORDIO_TYPE } from '#protocol/mesos/codec/codec.ts';
import { RecordReader } from '#protocol/mesos/codec/recordio.ts';
import type { Mesos } from '#protocol/mesos/messages.ts';
import type { Console } from '../../exec/console.ts';
import { WINDOW_BYTES } from '../context/stream-slots.ts';
import { findAttachable, parseTerminalSize } from './attaching.ts';
import type { Exchange } from './exchange.ts';
import { decodeValidCall } from './validation.ts';

const RECORD_BYTES_MAX = 2 * 1024 * 1024;
const FIRST_RECORD_MS = 30_000;
/**
 * How long the request stays open after the container has exited. Mesos' command line shows no
 * output until it has sent its first records.
 */
const LINGER_MS = 1000;

export class AttachedInput implements HttpUploadHandlers {
  private readonly exchange: Exchange;
  private readonly records = new RecordReader(RECORD_BYTES_MAX);
  private readonly release: () => void;
  /** Undefined until the first record has named the container. */
  private console: Console | undefined;
  private waiting: { cancel(): void } | undefined;
  private endSession: (() => void) | undefined;
  private timer: Timer;
  private hasResponded = false;

  constructor(exchange: Exchange) {
    this.exchange = exchange;
    this.release = exchange.context.slots.acquire(exchange.context.caller);
    this.timer = this.respondAfter(
      FIRST_RECORD_MS,
      textResponse(408, 'Expecting a first record that names the container'),
    );
  }

  readonly data = (bytes: Uint8Array): void => {
    try {
      for (const record of this.records.push(bytes)) if (!this.hasResponded) this.onRecord(record);
    } catch (error) {
      if (!(error instanceof MesozooError)) throw error;
      this.respond(textResponse(400, error.message));
    }
  };

  /** The container's input stays open for the next client. */
  readonly end = (): void =>
    this.respond(
      this.console
        ? emptyResponse(200)
        : textResponse(400, 'Received EOF while reading request body'),
    );

  private onRecord(record: Uint8Array): void {
    const { type, attach_container_input: input } = decodeValidCall(record, this.exchange.callType);
    const expected = this.console ? 'PROCESS_IO' : 'CONTAINER_ID';
    if (type !== 'ATTACH_CONTAINER_INPUT')
      this.respond(
        textResponse(
          415,
          `Streaming 'Content-Type' ${RECORDIO_TYPE} is not supported for ${type} call`,
        ),
      );
    else if (input!.type !== expected)
      this.respond(textResponse(400, `Expecting 'attach_container_input.type' to be ${expected}`));
    else if (this.console) this.pass(this.console, input!.process_io!);
    else this.attach(input!.container_id!);
  }

  private attach(id: Mesos<'ContainerID'>): void {
    const { context, request } = this.exchange;
    const found = findAttachable(context, id);
    if ('status' in found) this.respond(found);
    else if (found.writer)
      this.respond(textResponse(409, 'Multiple input connections are not allowed'));
    else {
      this.timer.cancel();
      this.console = found;
      const revoke = (reason: string) => this.respond(textResponse(403, reason));
      this.endSession = context.beginSession(context.consoles.findAttemptId(id), revoke);
      found.writer = { drained: () => request.upload!.resume() };
      this.waiting = found.whenEnded(() => {
        this.timer = this.respondAfter(LINGER_MS, emptyResponse(200));
      });
    }
  }

  private pass(console: Console, { type, data, control }: Mesos<'agent.ProcessIO'>): void {
    if (type === 'CONTROL') {
      const size = control!.tty_info && parseTerminalSize(control!.tty_info);
      // A heartbeat has no size, and Mesos' command line starts with the invalid size 0 by 0.
      if (size) console.resize(size);
      return;
    }
    const { input } = console;
    // Otherwise a client could grow the buffer without limit, by one record per reconnect.
    if (input.waitingBytes > 2 * RECORD_BYTES_MAX) {
      this.respond(textResponse(503, 'The container is not reading its input: try again later'));
      return;
    }
    const bytes = Buffer.from(data!.data!, 'base64');
    if (bytes.length > 0) input.write(bytes);
    // Clients also send empty data when they detach from a terminal, where only Ctrl-D ends the
    // input.
    else if (console.streams === 'pipes') input.end();
    if (input.waitingBytes >= WINDOW_BYTES) this.exchange.request.upload!.pause();
  }

  private respondAfter(delayMs: number, response: HttpResponse): Timer {
    return this.exchange.context.ports.clock.after(delayMs, () => this.respond(response));
  }

  private respond(response: HttpResponse): void {
    if (this.hasResponded) return;
    this.hasResponded = true;
    this.timer.cancel();
    this.waiting?.cancel();
    this.release();
    this.endSession?.();
    if (this.console) this.console.writer = undefined;
    this.exchange.reply(response);
  }
}
