import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { scaleRuns } from '../../../tests/long-form.ts';
import { limits } from '../../core/limits.ts';
import { formatDuration, parseDurationMs } from '../durations.ts';
import type { Mesos, MessageName } from '../messages.ts';
import { messages } from '../schema/all.ts';
import { decodeMessage, encodeMessage, JSON_TYPE, PROTOBUF_TYPE } from './codec.ts';
import { type Fields, getDescriptor, type MessageDescriptor } from './descriptors.ts';
import { fromJson } from './json-reader.ts';
import { parseJson } from './json-syntax.ts';
import { writeJson } from './json-writer.ts';
import { RecordReader, toRecord } from './recordio.ts';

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

/** Builds a message with all fields set that can be set together. */
function buildFullMessage(descriptor: MessageDescriptor): Fields {
  const oneofField = descriptor.fields.find(({ rule }) => rule === 'oneof');
  const entries = descriptor.fields
    .filter(
      (field) =>
        field.messageType !== descriptor && (field.rule !== 'oneof' || field === oneofField),
    )
    .map(({ name, rule, type, messageType, values }) => {
      const value = messageType
        ? buildFullMessage(messageType)
        : values
          ? Object.keys(values).at(-1)
          : examples[type];
      return [name, rule === 'repeated' ? [value] : rule === 'map' ? { ü: value } : value];
    });
  return Object.fromEntries(entries);
}

const toHex = (bytes: Uint8Array) => Buffer.from(bytes).toString('hex');

describe.each([JSON_TYPE, PROTOBUF_TYPE] as const)('%s', (mediaType) => {
  const roundTrip = (name: MessageName, message: object) =>
    decodeMessage(name, encodeMessage(name, message, mediaType), mediaType);

  test('every message survives a round trip', () => {
    for (const name of Object.keys(messages) as MessageName[])
      expect(roundTrip(name, buildFullMessage(getDescriptor(name))), name).toEqual(
        buildFullMessage(getDescriptor(name)),
      );
  });

  test('omits fields that are not in the Mesos schema', () => {
    const status: Mesos<'TaskStatus'> = { task_id: { value: 'a' }, state: 'TASK_STARTING' };
    expect(
      roundTrip('TaskStatus', {
        ...status,
        reason: 'REASON_OURS',
        exit_code: 1,
        message: undefined,
      }),
    ).toStrictEqual(status);
  });

  test('preserves values that mean "unlimited"', () => {
    expect(roundTrip('Value.Scalar', { value: Infinity })).toEqual({ value: Infinity });
    expect(roundTrip('DurationInfo', { nanoseconds: 2 ** 63 })).toEqual({ nanoseconds: 2 ** 63 });
    expect(roundTrip('Value.Range', { begin: 0, end: 2 ** 64 })).toEqual({
      begin: 0,
      end: 2 ** 64,
    });
  });

  test('a call with a corrupted byte is either rejected or can be encoded in both formats', async () => {
    const name = 'executor.Call';
    const whole = Uint8Array.from(
      encodeMessage(name, buildFullMessage(getDescriptor(name)) as never, mediaType),
    );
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
    await fc.assert(fc.property(fc.nat(whole.length - 1), fc.nat(255), holds), {
      seed: 18,
      numRuns: scaleRuns(300),
    });
  });

  test('counts values but not delimiters inside strings', () => {
    const tooMany = { arguments: Array(limits.mesosValues + 1).fill('') };
    expect(() => roundTrip('CommandInfo', tooMany)).toThrow(/^Failed to parse/);
    const long = { value: '",{'.repeat(limits.mesosValues) };
    expect(roundTrip('TaskID', long)).toEqual(long);
  });

  test('rejects missing fields and deep nesting', () => {
    const nested = (levels: number): object => ({
      value: 'a',
      ...(levels > 0 && { parent: nested(levels - 1) }),
    });
    expect(roundTrip('ContainerID', nested(30))).toEqual(nested(30));
    expect(() => roundTrip('ContainerID', nested(70))).toThrow(/^Failed to/);
    expect(() => roundTrip('ContainerID', {})).toThrow(/^Failed to/);
  });
});

test('uses proto2 encoding: writes zeros, does not pack lists, omits unknown values', () => {
  expect(
    toHex(encodeMessage('HealthCheck.HTTPCheckInfo', { port: 0, statuses: [1, 2] }, PROTOBUF_TYPE)),
  ).toBe('080020012002');
  expect(decodeMessage('scheduler.Call', Buffer.from('1063f80701', 'hex'), PROTOBUF_TYPE)).toEqual(
    {},
  );
});

test('decodes packed lists', () => {
  expect(
    decodeMessage('HealthCheck.HTTPCheckInfo', Buffer.from('080022020102', 'hex'), PROTOBUF_TYPE),
  ).toEqual({ port: 0, statuses: [1, 2] });
});

test('writes ASCII JSON with defaults, and doubles with a decimal point', () => {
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
])('%s accepts %j', (name, given, read) => {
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
])('%s rejects %j', (name, given, message) => {
  expect(() => fromJson(name, given)).toThrow(expect.objectContaining({ message }));
});

test.each([
  ['', 'syntax error at line 1 near: '],
  ['{"a": "b', 'syntax error at line 1 near: '],
  ["{'a': 1}", "syntax error at line 1 near: 'a': 1}"],
  ['{\n"a": [1,],\n"b": 2}', 'syntax error at line 2 near: ],'],
  ['{"a": "\\""} x', 'Parsed JSON included non-whitespace trailing characters:  x'],
])('%j is invalid JSON', (text, message) => {
  expect(() => parseJson(text)).toThrow(expect.objectContaining({ message }));
});

test('reassembles records split at any offset', () => {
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

test('a duration requires a unit', () => {
  expect(['100ms', '1.5secs', '2hrs'].map(parseDurationMs)).toEqual([100, 1500, 7_200_000]);
  expect([0, 1500, 900_000].map(formatDuration)).toEqual(['0ns', '1500ms', '15mins']);
  expect(() => parseDurationMs('1')).toThrow("Invalid duration '1'");
  expect(() => parseDurationMs('1s')).toThrow("Unknown duration unit 's'");
});
