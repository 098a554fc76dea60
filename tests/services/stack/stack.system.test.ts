import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { onTestFinished, test } from 'vitest';
import { runDrill } from './drill.ts';
import { copyPrograms } from './example.ts';

test('the example stack loses no order and no job', async () => {
  const programs = mkdtempSync(join(tmpdir(), 'mesozoo-programs-'));
  onTestFinished(() => rmSync(programs, { recursive: true }));
  await runDrill('stack.yaml', await copyPrograms(programs));
}, 1_800_000);
