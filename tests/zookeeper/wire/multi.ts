/**
 * Encodes multi and multiRead. Each operation has a header (type, done, error), and a header with
 * `done` set ends the list.
 */
import { type JuteReader, JuteWriter } from './jute.ts';
import {
  check,
  create,
  create2,
  createContainer,
  createTtl,
  getChildren,
  getData,
  type Request,
  remove,
  setData,
} from './requests.ts';

const END_HEADER = { type: -1, done: true, error: -1 };

export type MultiResult =
  /**
   * `type` comes from the header, because a server may answer create2 with the result of a create.
   */
  | { readonly type: number; readonly reply: unknown }
  /**
   * The error codes of the body and the header. They are equal in all known replies; both are kept
   * to expose a mismatch.
   */
  | { readonly error: number; readonly headerError: number };

const readersByType = new Map(
  [
    ...[create('/'), create2('/'), createContainer('/'), createTtl('/', 1n)],
    ...[remove('/'), check('/'), setData('/', ''), getData('/'), getChildren('/')],
  ].map(({ opcode, read }): [number, (reader: JuteReader) => unknown] => [opcode, read]),
);

export const multi = (...parts: readonly Request[]) => buildMulti('multi', 14, parts);
export const multiRead = (...parts: readonly Request[]) => buildMulti('multiRead', 22, parts);

function buildMulti(
  name: string,
  opcode: number,
  parts: readonly Request[],
): Request<{ results: MultiResult[] }> {
  const writer = new JuteWriter();
  for (const part of parts) writer.int(part.opcode).bool(false).int(-1).raw(part.body);
  writer.int(END_HEADER.type).bool(END_HEADER.done).int(END_HEADER.error);
  return {
    name,
    opcode,
    fields: { parts: parts.map((part) => ({ [part.name]: part.fields })) },
    body: writer.bytes(),
    read: (reader) => ({ results: readResults(reader) }),
  };
}

function readResults(reader: JuteReader): MultiResult[] {
  const results: MultiResult[] = [];
  for (;;) {
    const type = reader.int();
    const done = reader.bool();
    const headerError = reader.int();
    if (done) return results;
    const read = readersByType.get(type);
    if (type === -1) results.push({ error: reader.int(), headerError });
    else if (read) results.push({ type, reply: read(reader) });
    else throw new TypeError(`result ${results.length} is of unknown type ${type}`);
  }
}
