import { execFileSync } from 'node:child_process';
import { expect, test } from 'vitest';

function run(program: string): string {
  const imports = `import * as flags from './v8-flags.ts';`;
  const options = { cwd: import.meta.dirname, encoding: 'utf8' } as const;
  return execFileSync(process.execPath, ['--input-type=module', '-e', imports + program], options);
}

test.each(['tuneForBulkData', 'expectBulkData'])('after %s, few dead buffers gather', (name) => {
  const peakMib = run(`
    import { setImmediate } from 'node:timers/promises';
    flags.${name}();
    let peakBytes = 0;
    for (let count = 0; count < 200; count++) {
      flags.countMovedBytes(Buffer.alloc(1024 ** 2).length);
      await setImmediate();
      peakBytes = Math.max(peakBytes, process.memoryUsage().arrayBuffers);
    }
    console.log(peakBytes / 1024 ** 2);`);
  expect(Number.parseFloat(peakMib)).toBeLessThan(32);
});

test('a command keeps its code cache valid until it moves much data', () => {
  const output = run(`
    import { cachedDataVersionTag } from 'node:v8';
    const tag = cachedDataVersionTag();
    flags.expectBulkData();
    for (const mib of [1, 8]) {
      flags.countMovedBytes(mib * 1024 ** 2);
      console.log(cachedDataVersionTag() === tag ? 'valid' : 'void');
    }`);
  expect(output).toBe('valid\nvoid\n');
});
