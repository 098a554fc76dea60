import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { formatRules, isWritableAsRules, parseRule, parseRules } from './constraint-rules.ts';
import { type Constraint, constraints } from './constraints.ts';

test.each([
  ...['cuda>=12', 'cuda<12', 'rack<>r1', 'rack=>1', 'rack===r1', 'rack!==r1', 'rack=!r1'],
  ...['rack=~r.*', 'rack~=r.*', 'rack!~r.*', 'rack=', 'rack!=', 'rack=r1,', '!rack=r1'],
  ...['rack in (r1,r2)', 'rack notin (r1)', 'rack=r1,zone=a', 'rack=r1,!ssd', 'ssd,gpu'],
  ...['ssd&gpu', 'rack=r1|r2', 'rack=r1 or r2', 'host=web*', 'host!=n[1-3]', 'rack="r1"'],
  ...['rack:r1', 'rack:uniq', 'Host=a', 'hosts!=a', 'agentid=a', 'node.hostname!=a'],
  ...['rack!=“r1”', 'rack!=r1，r2', 'rack!=r1\u200b', 'rack!=$RACK', 'rack!=^r1'],
])('%j is refused as an option, in a form and in a request', (text) => {
  expect(parseRule(text)).toBeUndefined();
  expect(parseRules(text)).toBeUndefined();
  expect(constraints.safeParse([text]).error?.issues).toMatchObject([
    { path: [0], message: expect.stringContaining('rack!=r1,r2') },
  ]);
});

const word = fc.stringMatching(/^[a-z]\d[\w.-]{0,5}$/);
const gap = fc.constantFrom('', ' ', '  ');
const rule = fc
  .tuple(
    word,
    gap,
    fc.constantFrom('=', '==', '!=', '~', ':', '', '!'),
    fc.array(word, { minLength: 1, maxLength: 3 }),
  )
  .map(([attribute, space, operator, values]): { text: string; meaning: Constraint[] } => {
    const write = (operand: string) => [attribute, operator, operand].join(space);
    const [first, list] = [values[0]!, write(values.join(`${space},${space}`))];
    if (operator === '!=')
      return { text: list, meaning: values.map((not) => ({ attribute, not })) };
    if (operator === '~') return { text: write(first), meaning: [{ attribute, like: first }] };
    if (operator === ':') return { text: write('2'), meaning: [{ attribute, atMost: 2 }] };
    if (!operator.includes('='))
      return { text: operator + attribute, meaning: [{ attribute, exists: operator === '' }] };
    const condition = values.length === 1 ? { equals: first } : { in: values };
    return { text: list, meaning: [{ attribute, ...condition }] };
  });

test('rules mean the same as options, on one line and in a request, and can be written again', async () => {
  await fc.assert(
    fc.property(fc.array(rule, { maxLength: 5 }), (rules) => {
      const texts = rules.map(({ text }) => text);
      const meaning = rules.flatMap((one) => one.meaning);
      expect(texts.flatMap(parseRule)).toEqual(meaning);
      expect(parseRules(texts.join(' '))).toEqual(meaning);
      expect(constraints.parse(texts)).toEqual(meaning);
      expect(meaning.filter(isWritableAsRules).flatMap(formatRules).flatMap(parseRule)).toEqual(
        meaning,
      );
    }),
  );
});

test('a constraint that is called writable keeps its meaning as a rule', async () => {
  const text = fc.string({ unit: fc.constantFrom(...'ab ,=!~:*'), maxLength: 4 });
  const fields = fc.constantFrom('equals', 'not', 'like');
  await fc.assert(
    fc.property(fc.oneof(word, text), fields, text, (attribute, field, value) => {
      const constraint = { attribute, [field]: value };
      if (isWritableAsRules(constraint))
        expect(formatRules(constraint).flatMap(parseRule)).toEqual([constraint]);
    }),
    { numRuns: 1000 },
  );
});
