import { execFileSync } from 'node:child_process';
import { expect, test } from 'vitest';

function run(program: string, ...flags: string[]): string {
  const imports = `import * as flags from './v8-flags.ts';`;
  const options = { cwd: import.meta.dirname, encoding: 'utf8' } as const;
  const args = [...flags, '--input-type=module', '-e', imports + program];
  return execFileSync(process.execPath, args, options);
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

test.each([
  ['a process that moves data', 'flags.tuneForBulkData(); work();'],
  ['a server', `runProcess({ kind: 'master', name: () => 'test', prepare: work });`],
])('%s survives a GC that discards the caller of a native function', (_, start) => {
  const program = `
    import { crc32 } from 'node:zlib';
    import { runProcess } from './run.ts';
    Object.assign(process.env, { MESOZOO_MASTER_SECRET: 's_m', MESOZOO_SYSTEM_SECRET: 's_s' });
    const sum = (text, callback) => crc32(text) + (callback ? callback() : 0);
    function optimize(callback) {
      %PrepareFunctionForOptimization(sum);
      %PrepareFunctionForOptimization(crc32);
      for (let count = 0; count < 100; count++) sum('a', count % 2 ? callback : undefined);
      %OptimizeFunctionOnNextCall(sum);
      sum('a');
    }
    function work() {
      optimize(() => 1);
      const long = 'x'.repeat(2 ** 22);
      for (let count = 0; count < 20; count++) sum(long + count);
      console.log('survived');
      process.exit(0);
    }
    ${start}`;
  expect(run(program, '--allow-natives-syntax', '--gc-global')).toBe('survived\n');
});
