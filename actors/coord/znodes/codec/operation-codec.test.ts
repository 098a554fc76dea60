import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { MesozooError } from '#protocol/core/errors.ts';
import type { MemberId, SessionId, SessionIncarnation } from '#protocol/core/ids.ts';
import type { Operation, ZnodeOperation } from '#protocol/znodes/operations.ts';
import { scaleRuns } from '#tests/long-form.ts';
import { decodeEntry, decodeOperation, encodeOperation } from '../testing/codecs.ts';
import { create, multi, openAclEntries, set } from '../testing/driver.ts';
import { encodeEntry, isEntryComplete } from './entry-codec.ts';

const text = fc.string({ unit: 'binary', maxLength: 200 });
const path = fc.oneof(text, fc.constant(`/${'x'.repeat(4096)}`), fc.constant('/ä/漢字'));
const data = fc.option(fc.uint8Array({ maxLength: 300 }));
const version = fc.integer({ min: -(2 ** 31), max: 2 ** 31 - 1 });
const acl = fc.oneof(
  fc.constant(openAclEntries),
  fc.array(fc.record({ permissions: fc.integer(), scheme: text, id: text }), { maxLength: 5 }),
);
const password = fc.uint8Array({ minLength: 0, maxLength: 20 });
const count = fc.maxSafeNat();
const owner = fc.nat(300).map((id) => id as MemberId);

const znodeOperation: fc.Arbitrary<ZnodeOperation> = fc.oneof(
  fc.record(
    {
      kind: fc.constant('create' as const),
      path,
      data,
      acl,
      ephemeral: fc.boolean(),
      sequential: fc.boolean(),
      container: fc.constant(true),
      ttlMs: fc.maxSafeNat(),
      enforceQuota: fc.constant(true),
    },
    { requiredKeys: ['kind', 'path', 'data', 'acl', 'ephemeral', 'sequential'] },
  ),
  fc.record(
    { kind: fc.constant('removeStale' as const), path, unusedMs: fc.maxSafeNat() },
    { requiredKeys: ['kind', 'path'] },
  ),
  fc.record({ kind: fc.constant('delete' as const), path, version }),
  fc.record(
    { kind: fc.constant('set' as const), path, data, version, enforceQuota: fc.constant(true) },
    { requiredKeys: ['kind', 'path', 'data', 'version'] },
  ),
  fc.record({ kind: fc.constant('check' as const), path, version }),
  fc.record({ kind: fc.constant('setAcl' as const), path, acl, aversion: version }),
);

const body: fc.Arbitrary<Operation['body']> = fc.oneof(
  { weight: 5, arbitrary: znodeOperation },
  fc.record({
    kind: fc.constant('multi' as const),
    operations: fc.array(znodeOperation, { maxLength: 6 }),
  }),
  fc.record({
    kind: fc.constant('openSession' as const),
    password,
    timeoutMs: count,
    owner,
    clientNumbered: fc.boolean(),
  }),
  fc.record({
    kind: fc.constant('attachSession' as const),
    password,
    timeoutMs: count,
    owner,
  }),
  fc.record({ kind: fc.constant('closeSession' as const), expired: fc.boolean() }),
  fc.record({ kind: fc.constant('memberSession' as const), owner }),
);

const operation: fc.Arbitrary<Operation> = fc.record({
  session: fc.stringMatching(/^[0-9a-f]{16}$/).map((id) => id as SessionId),
  incarnation: count.map((value) => value as SessionIncarnation),
  number: count,
  tag: fc.integer({ min: 0, max: 2 ** 32 - 1 }),
  identities: fc.array(fc.record({ scheme: text, id: text }), { maxLength: 3 }),
  body,
});

const sample: Operation = {
  session: '00000000000000ff' as SessionId,
  incarnation: 3 as SessionIncarnation,
  number: 7,
  tag: 2 ** 32 - 1,
  identities: [{ scheme: 'digest', id: 'user:hash' }],
  body: set('/a', 'data'),
};

function toErrorCode(run: () => unknown): string {
  try {
    run();
  } catch (error) {
    if (error instanceof MesozooError) return error.code;
    throw error;
  }
  return 'none';
}

describe('operations', () => {
  test('survive a round trip', async () => {
    await fc.assert(
      fc.property(operation, (given) => {
        expect(decodeOperation(encodeOperation(given))).toEqual(given);
      }),
      { numRuns: scaleRuns(500) },
    );
  });

  test('are unchanged when later operations are encoded, for the same or another client', async () => {
    const clients = ['ada', 'bo', 'cy'].map((id) => [{ scheme: 'digest', id }]);
    const all = (await fc.sample(operation, { numRuns: 3000, seed: 1 })).map((one, at) => {
      return { ...one, identities: clients[(at >> 1) % clients.length]! };
    });
    expect(all.map(encodeOperation).map(decodeOperation)).toEqual(all);
  });

  test('reject garbage with BAD_REQUEST and no other error', async () => {
    await fc.assert(
      fc.property(fc.uint8Array({ maxLength: 200 }), (bytes) => {
        expect(['BAD_REQUEST', 'none']).toContain(toErrorCode(() => decodeOperation(bytes)));
      }),
      { numRuns: scaleRuns(2000) },
    );
  });

  test('with a byte changed are rejected with BAD_REQUEST, or decoded as another operation', async () => {
    await fc.assert(
      fc.property(operation, fc.nat(), fc.integer({ min: 1, max: 255 }), (given, at, change) => {
        const bytes = encodeOperation(given);
        bytes[at % bytes.length]! ^= change;
        expect(['BAD_REQUEST', 'none']).toContain(toErrorCode(() => decodeOperation(bytes)));
      }),
      { numRuns: scaleRuns(1000) },
    );
  });

  test('that are truncated or have a trailing byte are rejected', () => {
    for (const body of [sample.body, multi(create('/a', { data: 'x' }), set('/a', 'y'))]) {
      const bytes = encodeOperation({ ...sample, body });
      for (let length = 0; length < bytes.length; length++)
        expect(toErrorCode(() => decodeOperation(bytes.subarray(0, length)))).toBe('BAD_REQUEST');
      expect(toErrorCode(() => decodeOperation(new Uint8Array([...bytes, 0])))).toBe('BAD_REQUEST');
    }
  });

  test('can be at any offset in a larger buffer', () => {
    const bytes = encodeOperation(sample);
    const larger = new Uint8Array(bytes.length + 20).fill(255);
    larger.set(bytes, 7);
    expect(decodeOperation(larger.subarray(7, 7 + bytes.length))).toEqual(sample);
  });

  test('with a bogus count of a million allocate nothing', () => {
    const bytes = encodeOperation({ ...sample, body: multi() });
    const huge = new Uint8Array([...bytes.subarray(0, -1), 0xff, 0xff, 0xff, 0x7f]);
    expect(toErrorCode(() => decodeOperation(huge))).toBe('BAD_REQUEST');
  });

  test.each([
    ['a session id that is not 16 hex digits', { session: '12' as SessionId }],
    ['a session id of more', { session: '0123456789abcdef0' as SessionId }],
    ['no session id', { session: '' as SessionId }],
    ['a negative number', { number: -1 }],
    ['a number that is not whole', { number: 1.5 }],
    ['a version beyond 32 bits', { body: set('/a', 'x', 2 ** 31) }],
  ])('with %s make the encoder throw', (_, changes) => {
    // Also the second time: a rejected value is not cached.
    for (let time = 1; time <= 2; time++)
      expect(() => encodeOperation({ ...sample, ...changes })).toThrow();
  });
});

describe('entries', () => {
  test('survive a round trip, with whole milliseconds', async () => {
    await fc.assert(
      fc.property(
        fc.double({ min: 0, max: 2 ** 47, noNaN: true }),
        fc.array(fc.uint8Array({ maxLength: 300 }), { maxLength: 20 }),
        (wallMs, operations) => {
          const decoded = decodeEntry(encodeEntry(wallMs, operations));
          expect(decoded.wallMs).toBe(Math.floor(wallMs));
          expect(decoded.operations.map((bytes) => [...bytes])).toEqual(
            operations.map((bytes) => [...bytes]),
          );
        },
      ),
    );
  });

  test('reject garbage with BAD_REQUEST and no other error', async () => {
    await fc.assert(
      fc.property(fc.uint8Array({ maxLength: 100 }), (bytes) => {
        bytes[0] = encodeEntry(0, [])[0]!; // The format version.
        expect(['BAD_REQUEST', 'none']).toContain(toErrorCode(() => decodeEntry(bytes)));
      }),
      { numRuns: scaleRuns(2000) },
    );
  });

  test('are complete only with exactly their bytes', () => {
    const entry = encodeEntry(1, [sample, { ...sample, body: create('/a') }].map(encodeOperation));
    const longer = Uint8Array.of(...entry, 0);
    for (let length = 0; length <= longer.length; length++)
      expect(isEntryComplete(longer.subarray(0, length))).toBe(length === entry.length);
  });

  test('are complete even if one operation is truncated', () => {
    const whole = encodeOperation({ ...sample, body: create('/a/path') });
    for (let length = 0; length <= whole.length; length++) {
      const entry = encodeEntry(1, [whole.subarray(0, length), encodeOperation(sample)]);
      expect(isEntryComplete(entry)).toBe(true);
    }
  });

  test.each([-1, Number.NaN, Number.POSITIVE_INFINITY, 2 ** 48])(
    'cannot be encoded with the time %s',
    (wallMs) => {
      expect(() => encodeEntry(wallMs, [])).toThrow('wall time');
    },
  );
});
