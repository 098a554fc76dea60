/** An answer that goes on: Mesos' messages in RecordIO, one record a chunk. Who does not read them is cut off. */
import { limits } from '../../../protocol/core/limits.ts';
import { encodeMessage, type MediaType } from '../../../protocol/mesos/codec/codec.ts';
import { toRecord } from '../../../protocol/mesos/codec/recordio.ts';
import type { Mesos, MessageName } from '../../../protocol/mesos/messages.ts';
import type { HttpHead, HttpReply, HttpStream, HttpStreamHandlers } from '../../ports/actor.ts';

/** `gone` also follows where the client was cut off: later, never inside `send`. */
export interface RecordOptions<Name extends MessageName> extends HttpStreamHandlers {
  readonly name: Name;
  readonly mediaType: MediaType;
  /** Where it is not `mediaType`. */
  readonly contentType?: string | undefined;
  readonly headers?: HttpHead['headers'];
  /** What may be unread beside the largest record, which may be the state of a whole cluster. */
  readonly waitingBytesMax?: () => number;
}

/** Answers with 200. */
export function openRecords<Name extends MessageName>(
  reply: HttpReply,
  options: RecordOptions<Name>,
): RecordStream<Name> {
  const { mediaType, contentType = mediaType, headers } = options;
  return new RecordStream(reply.stream({ status: 200, contentType, headers }, options), options);
}

/** For `sendRecord`: what many are told is written once. */
export function encodeRecord<Name extends MessageName>(
  name: Name,
  message: NoInfer<Mesos<Name>>,
  mediaType: MediaType,
): Uint8Array {
  return toRecord(encodeMessage(name, message, mediaType));
}

/** Nothing happens on one that has ended, or whose client has gone. */
export class RecordStream<Name extends MessageName> {
  readonly mediaType: MediaType;
  readonly #name: Name;
  readonly #stream: HttpStream;
  readonly #waitingBytesMax: () => number;
  /** Since nothing was unread. */
  #largestBytes = 0;

  constructor(stream: HttpStream, options: RecordOptions<Name>) {
    this.mediaType = options.mediaType;
    this.#name = options.name;
    this.#stream = stream;
    this.#waitingBytesMax = options.waitingBytesMax ?? (() => limits.mesosUnreadBytes);
  }

  get waitingBytes(): number {
    return this.#stream.waitingBytes;
  }

  send(message: Mesos<Name>): void {
    this.sendRecord(encodeRecord(this.#name, message, this.mediaType));
  }

  sendRecord(record: Uint8Array): void {
    const { waitingBytes } = this;
    this.#largestBytes = Math.max(waitingBytes === 0 ? 0 : this.#largestBytes, record.length);
    if (waitingBytes + record.length > this.#waitingBytesMax() + this.#largestBytes)
      this.#stream.cutOff();
    else this.#stream.write(record);
  }

  end(): void {
    this.#stream.end();
  }

  cutOff(): void {
    this.#stream.cutOff();
  }
}
