/**
 * Serializes large messages incrementally, to keep the event loop responsive: the state of a large
 * cluster is tens of megabytes.
 */
import protobuf from 'protobufjs/light.js';
import type { MessageName } from '../messages.ts';
import { JSON_TYPE, type MediaType } from './codec.ts';
import { getDescriptor } from './descriptors.ts';
import { toAsciiJson, writeJson } from './json-writer.ts';
import { writeProtobuf } from './protobuf.ts';

/** A computation that can be suspended at each yield. */
export type Steps<Result> = Generator<undefined, Result, undefined>;

type Entries = Iterable<readonly [string, unknown]>;

/**
 * A message that is serialized field by field, and only once. Each field is a plain value, a
 * LazyMessage, or an iterator of either, which is written as a list whose items are produced on
 * demand. The message type must have no default values.
 */
export class LazyMessage {
  readonly fields: Entries;

  constructor(fields: Entries | Readonly<Record<string, unknown>>) {
    this.fields = Symbol.iterator in fields ? (fields as Entries) : Object.entries(fields);
  }
}

/** Serializes the message into chunks. Without `name`, writes schemaless JSON. */
export function* writeLazyMessage(
  message: LazyMessage,
  name?: MessageName,
  mediaType: MediaType = JSON_TYPE,
): Steps<readonly Uint8Array[]> {
  const chunks = new ChunkBuffer();
  if (name === undefined || mediaType === JSON_TYPE) yield* addJson(chunks, message, name);
  else yield* addProtobuf(chunks, message, name);
  return chunks.all();
}

/** Joins the chunks into one RecordIO record. */
export function* joinRecord(chunks: readonly Uint8Array[]): Steps<Uint8Array> {
  const all = [Buffer.from(`${sumLengths(chunks)}\n`), ...chunks];
  const record = Buffer.allocUnsafe(sumLengths(all));
  let at = 0;
  for (const chunk of all) {
    record.set(chunk, at);
    at += chunk.length;
    yield;
  }
  return record;
}

function* addJson(
  chunks: ChunkBuffer,
  { fields }: LazyMessage,
  name: MessageName | undefined,
): Steps<void> {
  let comma = '';
  chunks.add('{');
  for (const [key, value] of fields) {
    const isLazy = value instanceof LazyMessage || value instanceof Iterator;
    const text = isLazy ? `"${key}":` : toJson({ [key]: value }, name).slice(1, -1);
    // The field has no value to write, so it gets no comma either.
    if (text === '') continue;
    chunks.add(comma + text);
    comma = ',';
    const inner = name && getField(name, key).type;
    if (value instanceof LazyMessage) yield* addJson(chunks, value, inner);
    else if (value instanceof Iterator) yield* addJsonList(chunks, value, inner);
    else yield;
  }
  chunks.add('}');
}

function* addJsonList(
  chunks: ChunkBuffer,
  items: Iterable<unknown>,
  name?: MessageName,
): Steps<void> {
  let comma = '';
  chunks.add('[');
  for (const item of items) {
    chunks.add(item instanceof LazyMessage ? comma : comma + toJson(item, name));
    if (item instanceof LazyMessage) yield* addJson(chunks, item, name);
    comma = ',';
    yield;
  }
  chunks.add(']');
}

const LENGTH_DELIMITED = 2;

/** Protobuf merges concatenated messages, so each field and list item can be encoded separately. */
function* addProtobuf(
  chunks: ChunkBuffer,
  { fields }: LazyMessage,
  name: MessageName,
): Steps<void> {
  for (const [key, value] of fields) {
    const isList = value instanceof Iterator;
    for (const item of isList ? value : [value]) {
      if (item instanceof LazyMessage) {
        const { number, type } = getField(name, key);
        const inner = new ChunkBuffer();
        yield* addProtobuf(inner, item, type);
        const tag = protobuf.Writer.create().uint32(number * 8 + LENGTH_DELIMITED);
        chunks.add(tag.uint32(sumLengths(inner.all())).finish());
        for (const chunk of inner.all()) chunks.add(chunk);
      } else chunks.add(writeProtobuf(name, { [key]: isList ? [item] : item } as never));
      yield;
    }
  }
}

function toJson(value: unknown, name: MessageName | undefined): string {
  return name === undefined ? toAsciiJson(value) : writeJson(name, value as never);
}

function getField(name: MessageName, key: string) {
  return getDescriptor(name).byName.get(key) as { number: number; type: MessageName };
}

function sumLengths(chunks: readonly Uint8Array[]): number {
  return chunks.reduce((sum, { length }) => sum + length, 0);
}

const CHUNK_BYTES = 128 * 1024;

/**
 * Collects output in off-heap buffers, so that the garbage collector need not copy it. Strings must
 * be ASCII.
 */
class ChunkBuffer {
  private readonly full: Uint8Array[] = [];
  private last = Buffer.allocUnsafe(1024);
  private filled = 0;

  add(part: string | Uint8Array): void {
    if (typeof part !== 'string' && part.length > CHUNK_BYTES / 2) {
      this.all().push(part);
      return;
    }
    if (this.filled + part.length > this.last.length) {
      // Most messages are small, so the buffers start small and grow fourfold.
      const size = Math.min(CHUNK_BYTES, 1024 * 4 ** this.all().length);
      this.last = Buffer.allocUnsafe(Math.max(size, part.length));
    }
    if (typeof part === 'string') this.last.write(part, this.filled, 'latin1');
    else this.last.set(part, this.filled);
    this.filled += part.length;
  }

  all(): Uint8Array[] {
    if (this.filled > 0) this.full.push(this.last.subarray(0, this.filled));
    this.last = this.last.subarray(this.filled);
    this.filled = 0;
    return this.full;
  }
}
