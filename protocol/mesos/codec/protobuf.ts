/** Encodes and decodes Mesos messages with protobufjs. Each type is defined on first use. */
import protobuf from 'protobufjs/light.js';
import type { Mesos, MessageName } from '../messages.ts';
import { type Field, type Fields, getDescriptor, type MessageDescriptor } from './descriptors.ts';
import { fromJson } from './json-reader.ts';
import { checkValueCount } from './json-syntax.ts';

/**
 * Returns the same result as `fromJson` for the same message. Malformed input may throw any kind of
 * error.
 */
export function readProtobuf<Name extends MessageName>(name: Name, bytes: Buffer): Mesos<Name> {
  const type = getType(name);
  return fromJson(
    name,
    type.toObject(type.decode(createCountingReader(bytes)), {
      enums: String,
      longs: Number,
      bytes: String,
    }),
  );
}

/** Omits default values, which protobuf clients get from their own schema. */
export function writeProtobuf<Name extends MessageName>(
  name: Name,
  message: NoInfer<Mesos<Name>>,
): Uint8Array {
  const type = getType(name);
  return type.encode(type.fromObject(message as Fields)).finish();
}

/**
 * Returns a reader that limits the number of values. Two bytes can encode an object, so body size
 * alone does not bound the decoding cost.
 */
function createCountingReader(bytes: Uint8Array): protobuf.Reader {
  CountingReader ??= class extends protobuf.BufferReader {
    #values = 0;

    override tag(): number {
      checkValueCount(++this.#values);
      return super.tag();
    }

    /**
     * Items of packed lists have no tags, so `int32` (enums) and `uint32s` (numbers) count them.
     */
    override int32(): number {
      checkValueCount(++this.#values);
      return super.int32();
    }

    override uint32s(list: number[] = []): number[] {
      const before = list.length;
      super.uint32s(list);
      this.#values += list.length - before;
      checkValueCount(this.#values);
      return list;
    }
  };
  return new CountingReader(bytes);
}

/** Defined on first use, so that protobufjs is loaded lazily. */
let CountingReader: (new (bytes: Uint8Array) => protobuf.Reader) | undefined;
let root: protobuf.Root | undefined;

const flattenName = (name: string) => name.replaceAll('.', '_');

function getType(name: MessageName): protobuf.Type {
  root ??= new protobuf.Root();
  if (root.get(flattenName(name)) === null) {
    define(root, getDescriptor(name));
    root.resolveAll();
  }
  return root.get(flattenName(name)) as protobuf.Type;
}

function define(root: protobuf.Root, { name, fields }: MessageDescriptor): void {
  const edition = 'proto2';
  const described = Object.fromEntries(fields.map((field) => [field.name, describe(field)]));
  root.addJSON({ [flattenName(name)]: { edition, fields: described } });
  for (const { type, messageType, values } of fields) {
    if (root.get(flattenName(type)) !== null) continue;
    if (messageType !== undefined) define(root, messageType);
    if (values !== undefined) root.addJSON({ [flattenName(type)]: { edition, values } });
  }
}

/** Marks no field as required: `fromJson` checks required fields for both encodings. */
const describe = ({ number, type, rule }: Field): protobuf.IField => ({
  id: number,
  type: flattenName(type),
  ...(rule === 'repeated' && { rule }),
  ...(rule === 'map' && { keyType: 'string' }),
});
