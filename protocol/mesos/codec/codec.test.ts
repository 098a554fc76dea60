import fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { limits } from '../../core/limits.ts';
import { formatDuration, parseDurationMs } from '../durations.ts';
import type { Mesos, MessageName } from '../messages.ts';
import { messages } from '../schema/all.ts';
import { decodeMessage, encodeMessage, JSON_TYPE, PROTOBUF_TYPE } from './codec.ts';
import { fromJson } from './json-reader.ts';
import { parseJson } from './json-syntax.ts';
import { writeJson } from './json-writer.ts';
import { RecordReader, toRecord } from './recordio.ts';
import { type Fields, type Shape, shapeOf } from './shapes.ts';

const examples: Fields = {
  string: 'é"\n😀',
  bytes: 'AP8=',
  bool: false,
  double: -0.5,
  int32: -1,
  uint32: 2 ** 32 - 1,
  int64: -(2 ** 40),
  uint64: 2 ** 52 + 1,
};

/** With every field that can be set at once. */
function filled(shape: Shape): Fields {
  const chosen = shape.fields.find(({ rule }) => rule === 'oneof');
  const entries = shape.fields
    .filter((field) => field.shape !== shape && (field.rule !== 'oneof' || field === chosen))
    .map(({ name, rule, type, shape, values }) => {
      const one = shape ? filled(shape) : values ? Object.keys(values).at(-1) : examples[type];
      return [name, rule === 'repeated' ? [one] : rule === 'map' ? { ü: one } : one];
    });
  return Object.fromEntries(entries);
}

const hex = (bytes: Uint8Array) => Buffer.from(bytes).toString('hex');

describe.each([JSON_TYPE, PROTOBUF_TYPE] as const)('%s', (mediaType) => {
  const again = (name: MessageName, message: object) =>
    decodeMessage(name, encodeMessage(name, message, mediaType), mediaType);

  test('every message comes back as it was written', () => {
    for (const name of Object.keys(messages) as MessageName[])
      expect(again(name, filled(shapeOf(name))), name).toEqual(filled(shapeOf(name)));
  });

  test('what Mesos has not is left out', () => {
    const status: Mesos<'TaskStatus'> = { task_id: { value: 'a' }, state: 'TASK_STARTING' };
    expect(
      again('TaskStatus', { ...status, reason: 'REASON_OURS', exit_code: 1, message: undefined }),
    ).toStrictEqual(status);
  });

  test('values that stand for "no end" stay so', () => {
    expect(again('Value.Scalar', { value: Infinity })).toEqual({ value: Infinity });
    expect(again('DurationInfo', { nanoseconds: 2 ** 63 })).toEqual({ nanoseconds: 2 ** 63 });
    expect(again('Value.Range', { begin: 0, end: 2 ** 64 })).toEqual({ begin: 0, end: 2 ** 64 });
  });

  test('a call with a changed byte is refused, or can be written in both forms', () => {
    const name = 'executor.Call';
    const whole = Uint8Array.from(encodeMessage(name, filled(shapeOf(name)) as never, mediaType));
    const holds = (at: number, byte: number) => {
      let call: Mesos<typeof name>;
      try {
        call = decodeMessage(name, whole.with(at, byte), mediaType);
      } catch (error) {
        expect(error).toMatchObject({ code: 'BAD_REQUEST' });
        return;
      }
      JSON.parse(writeJson(name, call));
      encodeMessage(name, call, PROTOBUF_TYPE);
    };
    fc.assert(fc.property(fc.nat(whole.length - 1), fc.nat(255), holds), {
      seed: 18,
      numRuns: 300,
    });
  });

  test('values are counted, the signs in a text are not', () => {
    const tooMany = { arguments: Array(limits.mesosValues + 1).fill('') };
    expect(() => again('CommandInfo', tooMany)).toThrow(/^Failed to parse/);
    const long = { value: '",{'.repeat(limits.mesosValues) };
    expect(again('TaskID', long)).toEqual(long);
  });

  test('a missing field and deep nesting are refused', () => {
    const nested = (levels: number): object => ({
      value: 'a',
      ...(levels > 0 && { parent: nested(levels - 1) }),
    });
    expect(again('ContainerID', nested(30))).toEqual(nested(30));
    expect(() => again('ContainerID', nested(70))).toThrow(/^Failed to/);
    expect(() => again('ContainerID', {})).toThrow(/^Failed to/);
  });
});

test('the bytes are those of proto2: zeros are written, lists not packed, unknown values absent', () => {
  expect(
    hex(encodeMessage('HealthCheck.HTTPCheckInfo', { port: 0, statuses: [1, 2] }, PROTOBUF_TYPE)),
  ).toBe('080020012002');
  expect(decodeMessage('scheduler.Call', Buffer.from('1063f80701', 'hex'), PROTOBUF_TYPE)).toEqual(
    {},
  );
});

test('a packed list is read too', () => {
  expect(
    decodeMessage('HealthCheck.HTTPCheckInfo', Buffer.from('080022020102', 'hex'), PROTOBUF_TYPE),
  ).toEqual({ port: 0, statuses: [1, 2] });
});

test('JSON is written in ASCII, with defaults, and doubles look like doubles', () => {
  expect(writeJson('FrameworkInfo', { name: 'é', user: '', roles: [] })).toBe(
    '{"user":"","name":"\\u00e9","failover_timeout":0.0,"checkpoint":false}',
  );
  expect(writeJson('NetworkInfo.IPAddress', {})).toBe('{"protocol":"IPv4"}');
  expect(writeJson('master.Response.GetTasks', { tasks: [] })).toBe('{"tasks":[]}');
  expect(writeJson('TimeInfo', { nanoseconds: 2 ** 63 })).toBe(
    '{"nanoseconds":9223372036854775807}',
  );
});

test.each<[MessageName, unknown, unknown]>([
  [
    'CommandInfo',
    { shell: 'false', arguments: 'a', user: null, more: 1 },
    { shell: false, arguments: ['a'] },
  ],
  ['CommandInfo', { arguments: [['a'], null, 'b'], uris: [] }, { arguments: ['a', 'b'] }],
  ['Value.Range', { begin: '31000', end: 31000.7 }, { begin: 31000, end: 31000 }],
  ['FrameworkInfo.Capability', { type: 'toString' }, {}],
  ['UUID', { value: 'YW\nI' }, { value: 'YWI=' }],
])('%s takes %j', (name, given, read) => {
  expect(fromJson(name, given)).toStrictEqual(read);
});

test.each<[MessageName, unknown, string]>([
  ['Filters', [], 'Expecting a JSON object'],
  ['FrameworkInfo', { user: 1, name: true }, "Not expecting a JSON boolean for field 'name'"],
  ['Resource', { name: 'a', type: 'scalar' }, "Failed to find enum for 'scalar'"],
  [
    'Filters',
    { refuse_seconds: 'soon' },
    "Failed to parse 'soon' as a JSON number for field 'refuse_seconds': syntax error at line 1 near: soon",
  ],
  ['UUID', { value: 'a!' }, "Failed to base64 decode bytes field 'value': Invalid character '!'"],
  [
    'TaskInfo',
    { task_id: {}, resources: { name: 'a' } },
    'Missing required fields: name, agent_id, task_id.value, resources[0].type',
  ],
])('%s refuses %j', (name, given, message) => {
  expect(() => fromJson(name, given)).toThrow(expect.objectContaining({ message }));
});

test.each([
  ['', 'syntax error at line 1 near: '],
  ['{"a": "b', 'syntax error at line 1 near: '],
  ["{'a': 1}", "syntax error at line 1 near: 'a': 1}"],
  ['{\n"a": [1,],\n"b": 2}', 'syntax error at line 2 near: ],'],
  ['{"a": "\\""} x', 'Parsed JSON included non-whitespace trailing characters:  x'],
])('%j is no JSON', (text, message) => {
  expect(() => parseJson(text)).toThrow(expect.objectContaining({ message }));
});

test('records are put together wherever they are cut', () => {
  const records = ['a\n1', '', '0123456789', ''].map((text) => Buffer.from(text));
  const bytes = Buffer.concat(records.map(toRecord));
  for (let at = 0; at <= bytes.length; at++) {
    const reader = new RecordReader(10);
    expect([...reader.push(bytes.subarray(0, at)), ...reader.push(bytes.subarray(at))]).toEqual(
      records,
    );
  }
  for (const wrong of ['11\n', '\n', '-1\n', '0'.repeat(21)])
    expect(() => new RecordReader(10).push(Buffer.from(wrong))).toThrow(/length|may have/);
});

test('a duration has a unit', () => {
  expect(['100ms', '1.5secs', '2hrs'].map(parseDurationMs)).toEqual([100, 1500, 7_200_000]);
  expect([0, 1500, 900_000].map(formatDuration)).toEqual(['0ns', '1500ms', '15mins']);
  expect(() => parseDurationMs('1')).toThrow("Invalid duration '1'");
  expect(() => parseDurationMs('1s')).toThrow("Unknown duration unit 's'");
});
