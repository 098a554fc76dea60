import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { getUnitName, removeShutdownUnit } from './shutdown-unit.ts';

test('a unit that cannot be stopped is reported, and a missing one is not', async () => {
  const path = mkdtempSync(join(tmpdir(), 'mesozoo-units-'));
  onTestFinished(() => rmSync(path, { recursive: true }));
  const errors: string[] = [];
  const remove = () => removeShutdownUnit({ path }, { warn: (text) => errors.push(text) }, path);
  await remove();
  expect(errors).toEqual([]);
  // No manager reads this directory, so systemctl fails on every host.
  const name = getUnitName({ path });
  writeFileSync(join(path, name), '');
  await remove();
  expect(errors).toEqual([expect.stringMatching(`not removed \\(systemctl: [^]+ stop ${name}"`)]);
});
