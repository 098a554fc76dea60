/** Mesos' messages as Protocol Buffers, by protobufjs. It learns of a type when that is first needed. */
import protobuf from 'protobufjs/light.js';
import type { Mesos, MessageName } from '../messages.ts';
import { fromJson } from './json-reader.ts';
import { checkCount } from './json-syntax.ts';
import { type Field, type Fields, type Shape, shapeOf } from './shapes.ts';

/** Gives what `fromJson` gives for the same message. Throws, in any way, where the bytes are none. */
export function readProtobuf<Name extends MessageName>(name: Name, bytes: Buffer): Mesos<Name> {
  const type = typeOf(name);
  return fromJson(
    name,
    type.toObject(type.decode(countingReader(bytes)), {
      enums: String,
      longs: Number,
      bytes: String,
    }),
  );
}

/** Without defaults: whoever reads this form knows them. */
export function writeProtobuf<Name extends MessageName>(
  name: Name,
  message: NoInfer<Mesos<Name>>,
): Uint8Array {
  const type = typeOf(name);
  return type.encode(type.fromObject(message as Fields)).finish();
}

/** Two bytes make a whole object: the size of a body does not bound what it costs. */
function countingReader(bytes: Uint8Array): protobuf.Reader {
  CountingReader ??= class extends protobuf.BufferReader {
    #values = 0;

    override tag(): number {
      checkCount(++this.#values);
      return super.tag();
    }

    /** The items of a packed list have no tags: these two read those of enums and of numbers. */
    override int32(): number {
      checkCount(++this.#values);
      return super.int32();
    }

    override uint32s(list: number[] = []): number[] {
      const before = list.length;
      super.uint32s(list);
      this.#values += list.length - before;
      checkCount(this.#values);
      return list;
    }
  };
  return new CountingReader(bytes);
}

/** Made when it is first needed: until then the package is not loaded. */
let CountingReader: (new (bytes: Uint8Array) => protobuf.Reader) | undefined;
let root: protobuf.Root | undefined;

const flat = (name: string) => name.replaceAll('.', '_');

function typeOf(name: MessageName): protobuf.Type {
  root ??= new protobuf.Root();
  if (root.get(flat(name)) === null) {
    define(root, shapeOf(name));
    root.resolveAll();
  }
  return root.get(flat(name)) as protobuf.Type;
}

function define(root: protobuf.Root, { name, fields }: Shape): void {
  const edition = 'proto2';
  const described = Object.fromEntries(fields.map((field) => [field.name, describe(field)]));
  root.addJSON({ [flat(name)]: { edition, fields: described } });
  for (const { type, shape, values } of fields) {
    if (root.get(flat(type)) !== null) continue;
    if (shape !== undefined) define(root, shape);
    if (values !== undefined) root.addJSON({ [flat(type)]: { edition, values } });
  }
}

/** None is required here: `fromJson` sees to that for both forms. */
const describe = ({ number, type, rule }: Field): protobuf.IField => ({
  id: number,
  type: flat(type),
  ...(rule === 'repeated' && { rule }),
  ...(rule === 'map' && { keyType: 'string' }),
});
