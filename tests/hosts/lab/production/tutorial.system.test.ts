import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { install } from './programs.ts';
import { EXAMPLE, followTutorial, TUTORIAL } from './tutorial.ts';

test("the tutorial shows the application's whole file, which has at most 60 lines", () => {
  const file = readFileSync(join(EXAMPLE, 'shop.yaml'), 'utf8');
  expect(TUTORIAL).toContain(`\`\`\`yaml\n${file}\`\`\``);
  expect(file.trimEnd().split('\n').length).toBeLessThanOrEqual(60);
});

test('the tutorial runs as written', { timeout: 2_400_000 }, () => followTutorial({ install }));
