import * as fc from 'fast-check';
import { Packr } from 'msgpackr';
import { describe, expect, test } from 'vitest';
import { scaleRuns } from '../../tests/long-form.ts';
import {
  countCompleteUtf8Bytes,
  decode,
  decodeUtf8,
  encode,
  pack,
  toJsonData,
  unpack,
} from './codec.ts';

const text = (value: string) => new TextEncoder().encode(value);
const hex = (value: string) => new Uint8Array(Buffer.from(value.replaceAll(' ', ''), 'hex'));

describe('decode', () => {
  test('distinguishes JSON and MessagePack by the first byte', () => {
    expect(decode(text('{"a":1}'))).toEqual({ format: 'json', value: { a: 1 } });
    expect(decode(text(' \n{"a":1}'))).toEqual({ format: 'json', value: { a: 1 } });
    expect(decode(encode({ a: 1 }, 'msgpack'))).toEqual({ format: 'msgpack', value: { a: 1 } });
  });

  test('treats an empty payload as an empty object', () => {
    expect(decode(new Uint8Array())).toEqual({ format: 'json', value: {} });
  });

  test.each([
    ['no JSON', text('hello')],
    ['half an object', text('{"a":')],
    ['an array', text('[1]')],
    ['a number', text('42')],
    ['null', text('null')],
    ['broken UTF-8', new Uint8Array([0x7b, 0xff, 0x7d])],
    ['a MessagePack map that ends early', new Uint8Array([0x81, 0xa1])],
    ['a MessagePack map with bytes after it', new Uint8Array([0x80, 0x01, 0x02])],
    ['a MessagePack array', pack([1, 2])],
    // Older MessagePack encoders write bytes as strings.
    ['bytes as a MessagePack text', hex('81 a161 a2fffe')],
    ['bytes as the name of a field', hex('81 a2c328 01')],
    ['bytes as a long text in a list', hex(`81 a161 91 d928 ${'61'.repeat(38)}c328`)],
    ['bytes as a text beside a replacement character', hex('82 a161 a3efbfbd a162 a1ff')],
    [
      'bytes as a text beside those of a replacement character',
      hex('82 a161 c403efbfbd a162 a1ff'),
    ],
    ['half a surrogate pair', text('{"a":["\\ud800"]}')],
    ['half a surrogate pair in a name', text('{"a":{"\\uDFFFx":1}}')],
  ])('rejects %s with BAD_REQUEST', (_, bytes) => {
    expect(() => decode(bytes)).toThrow(expect.objectContaining({ code: 'BAD_REQUEST' }));
  });

  test.each([
    ['an escaped pair', text('{"a":"\\ud83d\\ude00"}'), '😀'],
    ['an escaped replacement character', text('{"a":"\\ufffd"}'), '\ufffd'],
    ['a replacement character in MessagePack', hex('81 a161 a4 61efbfbd'), 'a\ufffd'],
  ])('accepts %s unchanged', (_, bytes, expected) => {
    expect(decode(bytes).value).toEqual({ a: expected });
  });

  test('never throws anything but BAD_REQUEST, whatever the bytes', async () => {
    await fc.assert(
      fc.property(fc.uint8Array({ maxLength: 200 }), (bytes) => {
        try {
          const { value } = decode(bytes);
          expect(typeof value).toBe('object');
        } catch (error) {
          expect(error).toMatchObject({ code: 'BAD_REQUEST' });
        }
      }),
      { numRuns: scaleRuns(2000) },
    );
  });
});

test('MessagePack is plain: maps with string keys, which other languages read', () => {
  const map16 = [0xde, 0x00, 0x02];
  expect([...encode({ a: 1, b: 'x' }, 'msgpack')]).toEqual([
    ...map16,
    0xa1,
    0x61,
    0x01,
    0xa1,
    0x62,
    0xa1,
    0x78,
  ]);
});

describe('MessagePack replies can be read by statically typed languages', () => {
  test.each([
    ['a wall time as an integer', 1_797_562_129_859, 'd3000001a2870d5dc3'],
    ['a zxid beyond 32 bits', 2 ** 32, 'd30000000100000000'],
    ['a large negative number', -(2 ** 31) - 1, 'd3ffffffff7fffffff'],
    ['32 bits as before', 2 ** 32 - 1, 'ceffffffff'],
    ['a fraction as a float', 0.5, 'cb3fe0000000000000'],
    ['a place in a list that holds nothing', [undefined, 1], '92c001'],
  ])('%s', (_, value, expected) => {
    const packed = encode({ a: value, absent: undefined }, 'msgpack');
    expect(Buffer.from(packed).toString('hex')).toBe(`de0001a161${expected}`);
    if (typeof value === 'number') expect(decode(packed).value).toEqual({ a: value });
  });
});

test('values round-trip in both formats', async () => {
  await fc.assert(
    fc.property(
      fc.dictionary(
        // The decoder renames this one key, to prevent prototype pollution.
        fc.string().filter((name) => name !== '__proto__'),
        fc.oneof(
          fc.string(),
          fc.integer(),
          fc.boolean(),
          fc.constant(null),
          fc.array(fc.integer()),
        ),
      ),
      (value) => {
        expect(decode(encode(value, 'json')).value).toEqual(JSON.parse(JSON.stringify(value)));
        expect(unpack(pack(value))).toEqual({ ...value });
      },
    ),
  );
});

test('bytes stay bytes in MessagePack', () => {
  const { value } = decode(encode({ data: new Uint8Array([1, 2, 3]) }, 'msgpack'));
  expect([...(value.data as Uint8Array)]).toEqual([1, 2, 3]);
});

describe('dataForJson', () => {
  test.each([
    ['text', text('grün'), { data: 'grün' }],
    ['nothing', new Uint8Array(), { data: '' }],
    ['a byte order mark and text', new Uint8Array([0xef, 0xbb, 0xbf, 0x61]), { data: '\ufeffa' }],
    ['bytes that are not UTF-8', new Uint8Array([0xff, 0x00]), { dataBase64: '/wA=' }],
  ])('%s', (_, bytes, expected) => {
    expect(toJsonData(bytes)).toEqual(expected);
  });
});

describe('a text chunk ends with a complete character', () => {
  const all = new TextEncoder().encode('aé€😀b');
  test.each(Array.from({ length: all.length + 1 }, (_, end) => end))('cut at %i', (end) => {
    const whole = countCompleteUtf8Bytes(all.subarray(0, end));
    expect(end - whole).toBeLessThan(4);
    expect(decodeUtf8(all.subarray(0, whole))).toBeDefined();
  });

  test.each([[[0x80, 0x80, 0x80, 0x80]], [[0xe2]], [[0xf0, 0x9f]]])(
    '%j is invalid or only the start of a character, and is sent in full',
    (bytes) => {
      expect(countCompleteUtf8Bytes(Uint8Array.from(bytes))).toBe(bytes.length);
    },
  );
});

test.each([{ structuredClone: true, useRecords: false }, { useRecords: true }])(
  "a request with msgpackr's extension %j is refused",
  (options) => {
    const shared = { name: 'a' };
    const payload = new Packr(options).pack(new Map([['list', [shared, shared]]]));
    expect(() => decode(payload)).toThrow(/extension type \d+ is not supported/);
  },
);
