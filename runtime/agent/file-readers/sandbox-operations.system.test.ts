import { execFileSync } from 'node:child_process';
import { chmodSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';

test('a directory that may be listed but not entered is refused, not shown as empty', () => {
  const directory = mkdtempSync(join(tmpdir(), 'mesozoo-listing-'));
  writeFileSync(join(directory, 'file'), '');
  chmodSync(directory, 0o444);
  onTestFinished(() => {
    chmodSync(directory, 0o700);
    rmSync(directory, { recursive: true });
  });
  const script = `import { listSandbox } from '${import.meta.resolve('./sandbox-operations.ts')}';
    if (process.getuid() === 0) process.setuid('nobody');
    console.log(JSON.stringify(await listSandbox(process.argv[1], '')));`;
  const said = execFileSync(process.execPath, ['--input-type=module', '-e', script, directory]);
  expect(JSON.parse(said.toString())).toEqual({ refused: 'denied' });
});
