import { execFileSync } from 'node:child_process';
import { expect, test } from 'vitest';

test('a process that moves data holds few dead buffers', () => {
  const program = `
    import { setImmediate } from 'node:timers/promises';
    import { countMovedBytes, tuneForBulkData } from './v8-flags.ts';
    tuneForBulkData();
    let peakBytes = 0;
    for (let count = 0; count < 200; count++) {
      countMovedBytes(Buffer.alloc(1024 ** 2).length);
      await setImmediate();
      peakBytes = Math.max(peakBytes, process.memoryUsage().arrayBuffers);
    }
    console.log(peakBytes / 1024 ** 2);`;
  const options = { cwd: import.meta.dirname, encoding: 'utf8' } as const;
  const peakMib = execFileSync(process.execPath, ['--input-type=module', '-e', program], options);
  expect(Number.parseFloat(peakMib)).toBeLessThan(32);
});
