/**
 * A streamed response of Mesos messages in RecordIO, one record per chunk. A slow consumer is
 * disconnected.
 */
import { limits } from '#protocol/core/limits.ts';
import { encodeMessage, type MediaType } from '#protocol/mesos/codec/codec.ts';
import { toRecord } from '#protocol/mesos/codec/recordio.ts';
import type { Mesos, MessageName } from '#protocol/mesos/messages.ts';
import type { HttpHead, HttpReply, HttpStream, HttpStreamHandlers } from '../../ports/actor.ts';

/** `gone` is also called after a slow consumer was disconnected, but never inside `send`. */
export interface RecordOptions<Name extends MessageName> extends HttpStreamHandlers {
  readonly name: Name;
  readonly mediaType: MediaType;
  /** Defaults to `mediaType`. */
  readonly contentType?: string | undefined;
  readonly headers?: HttpHead['headers'];
  /**
   * The limit on unread bytes, not counting the largest record, which may hold the state of the
   * whole cluster.
   */
  readonly waitingBytesMax?: () => number;
}

/** Starts a 200 response. */
export function openRecords<Name extends MessageName>(
  reply: HttpReply,
  options: RecordOptions<Name>,
): RecordStream<Name> {
  const { mediaType, contentType = mediaType, headers } = options;
  return new RecordStream(reply.stream({ status: 200, contentType, headers }, options), options);
}

/** Encodes a record for `sendRecord`, so that an event for many subscribers is encoded once. */
export function encodeRecord<Name extends MessageName>(
  name: Name,
  message: NoInfer<Mesos<Name>>,
  mediaType: MediaType,
): Uint8Array {
  return toRecord(encodeMessage(name, message, mediaType));
}

/** Calls do nothing after the stream has ended or the client has disconnected. */
export class RecordStream<Name extends MessageName> {
  readonly mediaType: MediaType;
  readonly #name: Name;
  readonly #stream: HttpStream;
  readonly #waitingBytesMax: () => number;
  /** The largest record since the buffer was last empty. */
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
      this.#stream.abort();
    else this.#stream.write(record);
  }

  end(): void {
    this.#stream.end();
  }

  abort(): void {
    this.#stream.abort();
  }
}
