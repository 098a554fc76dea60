/** Changes a valid input a little, so that most of it still parses. */
import * as fc from 'fast-check';
import { decodeUtf8, detectFormat, pack, unpack } from '#protocol/core/codec.ts';
import { mutate } from '../mesos/mutation.ts';

/** `at` is an offset in `bytes`. `choice` is a random number for all other decisions. */
type Mutation = (bytes: Buffer, at: number, choice: number) => Uint8Array;

/** Extreme lengths and counts: fixed-size, varint, DER and MessagePack. */
const BINARY =
  `00 7f 80 ff ffff 00000000 01ffffff 7fffffff 80000000 ffffffff ffffffff07 ffffffffffff7f
  8180 847fffffff c0 c1 dcffff dd01ffffff df01ffffff 7ff0000000000000 fff8000000000000`.split(
    /\s+/,
  );
const NUMBERS = ['0', '-1', '0.5', '256', '65536', '2147483648', '9007199254740993', '1e999'];
const WORDS = [...'\0\n\r\t "\'\\/,;:=-*&%$#@?![]{}()ü😀', '', 'null', '__proto__', 'constructor'];

const pick = <Item>(items: readonly Item[], choice: number) => items[choice % items.length]!;
const splice = (bytes: Buffer, at: number, removed: number, added: Uint8Array | string = '') =>
  Buffer.concat([bytes.subarray(0, at), Buffer.from(added), bytes.subarray(at + removed)]);

function replaceMatch(pattern: RegExp, replacements: readonly string[]): Mutation {
  return (bytes, at, choice) => {
    const match = pick([...bytes.toString('latin1').matchAll(pattern)], at);
    return match ? splice(bytes, match.index, match[0].length, pick(replacements, choice)) : bytes;
  };
}

const overwrite: Mutation = (bytes, at, choice) => {
  const added = Buffer.from(pick(BINARY, choice), 'hex');
  return splice(bytes, at, added.length, added);
};

/** Keeps the syntax of JSON and MessagePack valid. */
const replaceField: Mutation = (bytes, at, choice) => {
  let picks = 0;
  const change = (value: unknown) => mutate(value, (items) => pick(items, choice >> (7 * picks++)));
  try {
    return detectFormat(bytes) === 'msgpack'
      ? pack(change(unpack(bytes)))
      : Buffer.from(JSON.stringify(change(JSON.parse(decodeUtf8(bytes)!))));
  } catch {
    return splice(bytes, at, 1, Uint8Array.of(choice));
  }
};

const mutations: readonly Mutation[] = [
  (bytes, at, choice) => splice(bytes, at, 1, Uint8Array.of(bytes[at]! ^ (1 << (choice % 8)))),
  (bytes, at) => bytes.subarray(0, at),
  (bytes, at, choice) => splice(bytes, at, 1 + (choice % 16)),
  (bytes, at, choice) => splice(bytes, at, 0, pick(WORDS, choice)),
  (bytes, at, choice) =>
    splice(bytes, at, 0, bytes.subarray(choice % bytes.length).subarray(0, 40)),
  // Long repetitions cause deep recursion, and backtracking in regular expressions.
  (bytes, at, choice) => {
    const piece = bytes.subarray(at, at + 1 + (choice % 4));
    return splice(
      bytes,
      at,
      0,
      Buffer.concat(Array(pick([2, 9, 50, 300, 5000], choice)).fill(piece)),
    );
  },
  overwrite,
  replaceMatch(/\d+/g, NUMBERS),
  replaceMatch(/\w+/g, WORDS),
  replaceField,
  replaceField,
];

/** One of the samples after one to three mutations, and its index. */
export function mutated(samples: readonly Buffer[]): fc.Arbitrary<readonly [Buffer, number]> {
  const step = fc.tuple(fc.constantFrom(...mutations), fc.nat(), fc.nat());
  return fc
    .noBias(
      fc.tuple(fc.constantFrom(...samples.keys()), fc.array(step, { minLength: 1, maxLength: 3 })),
    )
    .map(([index, steps]) => [
      steps.reduce(
        (bytes, [change, at, choice]) => Buffer.from(change(bytes, at % bytes.length || 0, choice)),
        samples[index]!,
      ),
      index,
    ]);
}
