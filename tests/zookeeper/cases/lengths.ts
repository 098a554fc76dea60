/**
 * Sends every length and count field of every request with false values: negative, null, beyond the
 * frame, and beyond available memory. The server must reply or close the connection, and must not
 * allocate for data that never arrives.
 */
import { type CaseGroup, type ConformanceCase, caseRoot as t } from '../conformance-case.ts';
import { JuteWriter } from '../wire/jute.ts';
import { exists, rawRequest } from '../wire/requests.ts';

/** A length or count field, and the content that follows it. */
interface LengthPrefixed {
  readonly field: string;
  readonly count: number;
  readonly content: Buffer;
}
type Segment = LengthPrefixed | Buffer;

const text = (field: string, value: string): LengthPrefixed => {
  const content = Buffer.from(value);
  return { field, count: content.length, content };
};
const list = (field: string, values: readonly string[]): LengthPrefixed => ({
  field,
  count: values.length,
  content: Buffer.concat(values.map((value) => new JuteWriter().string(value).bytes())),
});
const int = (value: number) => new JuteWriter().int(value).bytes();
const long = (value: bigint) => new JuteWriter().long(value).bytes();
const noWatch = Buffer.from([0]);
const acl: LengthPrefixed = {
  field: 'acl',
  count: 1,
  content: new JuteWriter().int(31).string('world').string('anyone').bytes(),
};
const scheme: readonly Segment[] = [
  int(1),
  int(31),
  text('scheme', 'world'),
  text('id', 'anyone'),
  int(0),
];

const path = text('path', t);
const child = text('path', `${t}/x`);

const ADD_WATCH = 106;
const SET_WATCHES = 101;
/**
 * These are never sent with null. ZooKeeper never closes a connection that watches a null path, and
 * applies part of a setWatches before it notices a null.
 */
const neverNull: ReadonlySet<number> = new Set([ADD_WATCH, SET_WATCHES]);

const requests: readonly (readonly [string, number, readonly Segment[]])[] = [
  ['create', 1, [child, text('data', 'x'), acl, int(0)]],
  ['create with an ACL', 1, [Buffer.concat([int(4), Buffer.from(`${t}/x`), int(0)]), ...scheme]],
  ['create2', 15, [child, text('data', 'x'), acl, int(0)]],
  ['createContainer', 19, [child, text('data', 'x'), acl, int(4)]],
  ['createTtl', 21, [child, text('data', 'x'), acl, int(5), long(10_000n)]],
  ['delete', 2, [child, int(-1)]],
  ['exists', 3, [path, noWatch]],
  ['getData', 4, [path, noWatch]],
  ['setData', 5, [path, text('data', 'x'), int(-1)]],
  ['getACL', 6, [path]],
  ['setACL', 7, [path, acl, int(-1)]],
  ['getChildren', 8, [path, noWatch]],
  ['sync', 9, [path]],
  ['getChildren2', 12, [path, noWatch]],
  ['checkWatches', 17, [path, int(3)]],
  ['removeWatches', 18, [path, int(3)]],
  [
    'setWatches',
    SET_WATCHES,
    [long(0n), list('data', [t]), list('exist', [t]), list('child', [t])],
  ],
  ['getEphemerals', 103, [path]],
  ['getAllChildrenNumber', 104, [path]],
  [
    'setWatches2',
    105,
    [long(0n), list('data', []), int(0), int(0), list('persistent', [t]), list('recursive', [t])],
  ],
  ['addWatch', ADD_WATCH, [path, int(0)]],
];

const falseLengths = [-2, -1, -(2 ** 31), 2 ** 31 - 1, 0x100000];

const notNull = falseLengths.filter((falseLength) => falseLength !== -1);

const cases: readonly ConformanceCase[] = requests.flatMap(([name, opcode, segments]) =>
  segments.flatMap((candidate, index): ConformanceCase[] =>
    'field' in candidate
      ? [
          {
            name: `${name} with a false length for ${candidate.field}`,
            async run({ a, b }) {
              for (const falseLength of neverNull.has(opcode) ? notNull : falseLengths) {
                await a.connect();
                await a.request(
                  rawRequest(opcode, encodeWithFalseLength(segments, index, falseLength)),
                );
                await a.finish();
              }
              await b.request(exists(t));
            },
          },
        ]
      : [],
  ),
);

function encodeWithFalseLength(
  segments: readonly Segment[],
  falseIndex: number,
  falseLength: number,
): Buffer {
  return Buffer.concat(
    segments.flatMap((segment, index) =>
      'field' in segment
        ? [
            int(index === falseIndex ? falseLength : segment.count),
            ...(index === falseIndex && falseLength < 0 ? [] : [segment.content]),
          ]
        : [segment],
    ),
  );
}

export const lengthCases: CaseGroup = { group: 'lengths', cases };
