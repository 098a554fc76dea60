import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { referencePages } from './reference.ts';

test.each(Object.entries(referencePages()))(
  'docs/reference/%s matches protocol/ (otherwise run npm run generate -- docs)',
  (name, content) => {
    expect(readFileSync(new URL(`../../docs/reference/${name}`, import.meta.url), 'utf8')).toBe(
      content,
    );
  },
);
