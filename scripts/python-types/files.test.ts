import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { generatedFiles } from './files.ts';

test("Python's types match the protocol (otherwise run npm run generate -- python)", () => {
  for (const [path, format] of Object.entries(generatedFiles))
    expect(readFileSync(path, 'utf8')).toBe(format());
}, 120_000);
