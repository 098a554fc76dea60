import { expect, test } from 'vitest';
import { internSubtrees } from './interning.ts';

test('equal subtrees are shared with the previous record', () => {
  const before = { id: 1, resources: [{ cpus: 1 }, { mem: 2 }], env: {} };
  const shared = internSubtrees({ id: 2, resources: [{ cpus: 1 }, { mem: 3 }], env: {} }, before);
  expect(shared.resources[0]).toBe(before.resources[0]);
  expect(shared.env).toBe(before.env);
  expect(internSubtrees(structuredClone(before), before)).toBe(before);
});

test('both records keep their values, however similar they are', () => {
  const values = ['null', '0', '"0"', '[]', '{}', '[0]', '{"0":0}', '[0,null]', '{"__proto__":{}}'];
  const texts = values.flatMap((one) => [
    one,
    `[${one}]`,
    `{"a":${one}}`,
    `{"a":${one},"b":{}}`,
    `{"b":{},"a":${one}}`,
  ]);
  for (const fresh of texts)
    for (const earlier of texts) {
      const before = JSON.parse(earlier);
      expect(JSON.stringify(internSubtrees(JSON.parse(fresh), before))).toBe(fresh);
      expect(JSON.stringify(before)).toBe(earlier);
    }
});
