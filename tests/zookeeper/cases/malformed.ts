/**
 * Malformed input: unknown opcodes, oversized frames and truncated bodies. The server replies or
 * closes the connection.
 */
import { type CaseGroup, type ConformanceCase, caseRoot as t } from '../conformance-case.ts';
import { frame, JuteWriter } from '../wire/jute.ts';
import { exists, rawRequest } from '../wire/requests.ts';

/**
 * Client a sends the bytes and is disconnected; client b is still served. The name also appears in
 * the recorded transcript.
 */
const disconnectCase = (name: string, bytes: Buffer): ConformanceCase => ({
  name,
  async run({ a, b }) {
    await a.connect();
    a.sendBytes(name, bytes);
    await a.waitForClose();
    await b.request(exists(t));
  },
});
const badHandshakeCase = (name: string, bytes: Buffer): ConformanceCase => ({
  name,
  async run({ a, b }) {
    await a.openSocket();
    a.sendBytes(name, bytes);
    await a.waitForClose();
    await b.request(exists(t));
  },
});
const length = (value: number) => new JuteWriter().int(value).bytes();
const encodeConnectRequest = (passwordLength: number) =>
  frame(new JuteWriter().int(0).long(0n).int(10_000).long(0n).int(passwordLength).bytes());

/** Sends a request with a truncated body, which gets an error code or a closed connection. */
const truncatedCase = (name: string, opcode: number, body: Buffer): ConformanceCase => ({
  name,
  async run({ a, b }) {
    await a.request(rawRequest(opcode, body));
    await b.request(exists(t));
  },
});
const path = new JuteWriter().string(t).bytes();
const empty = Buffer.alloc(0);

const readOpcodes: readonly (readonly [string, number])[] = [
  ...([
    ['exists', 3],
    ['getData', 4],
    ['getACL', 6],
    ['getChildren', 8],
  ] as const),
  ...([
    ['getChildren2', 12],
    ['sync', 9],
  ] as const),
  ...([
    ['checkWatches', 17],
    ['removeWatches', 18],
    ['addWatch', 106],
  ] as const),
  ...([
    ['getEphemerals', 103],
    ['getAllChildrenNumber', 104],
  ] as const),
  ...([
    ['setWatches', 101],
    ['setWatches2', 105],
  ] as const),
];
const writeOpcodes: readonly (readonly [string, number])[] = [
  ...([
    ['create', 1],
    ['create2', 15],
    ['createContainer', 19],
    ['createTtl', 21],
  ] as const),
  ...([
    ['delete', 2],
    ['setData', 5],
    ['setACL', 7],
  ] as const),
];

const cases: readonly ConformanceCase[] = [
  ...[0x7f, 10, 99, 200, -2, 1000].map(
    (opcode): ConformanceCase => ({
      name: `opcode ${opcode} is unknown`,
      async run({ a, b }) {
        await a.request(rawRequest(opcode));
        await a.waitForClose();
        await b.request(exists(t));
      },
    }),
  ),
  ...[...readOpcodes, ...writeOpcodes].map(([name, opcode]) =>
    truncatedCase(`${name} without a body`, opcode, empty),
  ),
  ...[...readOpcodes, ...writeOpcodes]
    .filter(([name]) => !['getACL', 'sync', 'getEphemerals', 'getAllChildrenNumber'].includes(name))
    .map(([name, opcode]) => truncatedCase(`${name} with half a body`, opcode, path)),
  {
    name: 'a body with trailing bytes',
    async run({ a }) {
      await a.request(rawRequest(3, Buffer.concat([path, Buffer.from([0, 1, 2, 3, 4])])));
      await a.request(exists(t));
    },
  },
  disconnectCase('a frame of a length below zero', length(-1)),
  disconnectCase('a frame of more than jute.maxbuffer', length(0x100000)),
  disconnectCase('a four-letter word in the middle', Buffer.from('ruok')),
  disconnectCase('a frame without a header', frame(empty)),
  disconnectCase('a frame with half a header', frame(length(1))),
  badHandshakeCase('no hello but a length below zero', length(-1)),
  badHandshakeCase('no hello but a length of a gigabyte', length(0x40000000)),
  badHandshakeCase('an empty hello', frame(empty)),
  badHandshakeCase('half a hello', frame(length(0))),
  badHandshakeCase('a hello whose password is longer than itself', encodeConnectRequest(1000)),
  badHandshakeCase('a hello in HTTP', Buffer.from('GET / HTTP/1.1\r\n\r\n')),
];

export const malformedCases: CaseGroup = { group: 'malformed', cases };
