/** The worker's program, with the test in the place of its agent. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { connect } from 'node:net';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { text } from 'node:stream/consumers';
import { expect, onTestFinished, test, vi } from 'vitest';
import { encodeFrame, WORKER_SOCKET, WorkerFrameReader } from '#actors/shared/worker-frames.ts';
import { createAssignment, createOrder } from '#actors/worker/testing/hosted-worker.ts';
import {
  type Assignment,
  type CallResult,
  parseWorkerJournal,
} from '#protocol/tasks/calls/worker-messages.ts';
import { readWorkerReport } from '#protocol/tasks/calls/worker-reports.ts';
import { getProgramArgs } from '../process/programs.ts';

const PATIENCE = { timeout: 60_000, interval: 20 };
const IMPORT = "import { defineFunction } from 'mesozoo-client';\n";
const define = (name: string, run: string) =>
  `export const ${name} = defineFunction({ name: '${name}', run: ${run} });\n`;

function startWorker(files: Record<string, string>, functions = ['a.ts']) {
  const sandbox = mkdtempSync(join(tmpdir(), 'mesozoo-worker-'));
  for (const [path, content] of Object.entries(files)) {
    mkdirSync(dirname(join(sandbox, path)), { recursive: true });
    writeFileSync(join(sandbox, path), content);
  }
  const child = spawn(process.execPath, [...getProgramArgs('worker'), '0', '16', ...functions], {
    cwd: sandbox,
    env: { MESOZOO_SANDBOX: sandbox },
  });
  const ended = Promise.all([text(child.stdout), text(child.stderr), once(child, 'close')]).then(
    ([stdout, stderr, [exitCode, signal]]) => ({ stdout, stderr, exitCode, signal }),
  );
  onTestFinished(async () => {
    child.kill('SIGKILL');
    await ended;
    rmSync(sandbox, { recursive: true });
  });
  /** Sends one order, and returns the results when the worker has exited. */
  const run = async (calls: Partial<Assignment>[]) => {
    // The socket's file exists before the worker listens, so only a connection shows that it does.
    const socket = await vi.waitFor(async () => {
      const attempt = connect(join(sandbox, WORKER_SOCKET));
      await once(attempt, 'connect');
      return attempt;
    }, PATIENCE);
    const assignments = calls.map((fields, index) => createAssignment(index + 1, fields));
    socket.write(encodeFrame(createOrder({ assignments })));
    const reader = new WorkerFrameReader();
    const results: CallResult[] = [];
    for await (const chunk of socket)
      for (const payload of reader.push(chunk)!)
        results.push(...readWorkerReport(payload)!.results);
    return results.sort((a, b) => a.sequence - b.sequence);
  };
  const readJournal = () => parseWorkerJournal(readFileSync(join(sandbox, 'report'), 'utf8'));
  return { ended, run, readJournal };
}

test.each([
  [{}, 'there is no file a.ts'],
  [{ 'a.ts': 'export const a = 1;' }, 'a.ts exports no function'],
  [{ 'a.ts': IMPORT + define('a', 'undefined') }, 'the function "a" has no "run"'],
  [{ 'a.ts': IMPORT + define('a', '() => 1, throttle: () => 1') }, 'a.throttle is a function'],
  [
    { 'a.ts': IMPORT + define('a', '() => 1'), 'b.ts': IMPORT + define('a', '() => 2') },
    'the function "a" is defined twice, in a.ts and in b.ts',
  ],
])('project %# fails with its cause', async (files, cause) => {
  const { ended } = startWorker(files, 'b.ts' in files ? ['a.ts', 'b.ts'] : undefined);
  expect(await ended).toMatchObject({ exitCode: 1, stderr: expect.stringContaining(cause) });
});

test('whatever a function prints, returns or throws is reported, even in the tick of an exit', async () => {
  const functions = {
    print: `async () => {
      process.stdout.write(Buffer.from('é').subarray(0, 1));
      await null;
      process.stdout.write(Buffer.from('é').subarray(1));
      console.error('warning');
    }`,
    large: "() => 'x'.repeat(300_000)",
    plain: '() => { throw { code: 7 }; }',
    caused: "() => { throw new TypeError('x'.repeat(9000), { cause: new Error('root') }); }",
    chained: "() => { throw new Error('outer', { cause: new Error('root') }); }",
    last: 'async () => { for (let turn = 0; turn < 20; turn++) await null; process.exit(3); }',
  };
  const source = Object.entries(functions).map(([name, run]) => define(name, run));
  const { run, ended, readJournal } = startWorker({ 'a.ts': IMPORT + source.join('') });
  expect(await run(Object.keys(functions).map((name) => ({ function: name })))).toMatchObject([
    { outcome: 'finished', stdout: { tail: 'é', bytes: 2 }, stderr: { tail: 'warning\n' } },
    { isPermanent: true, error: { message: expect.stringContaining('300002 bytes') } },
    { outcome: 'failed', error: { name: 'Error', message: '{ code: 7 }' } },
    { error: { name: 'TypeError', message: expect.stringMatching(/^x{4095}…$/) } },
    { error: { stack: expect.stringMatching(/a\.ts:\d+.*Caused by: Error: root/s) } },
  ]);
  expect(await ended).toMatchObject({ exitCode: 3, stdout: 'é', stderr: 'warning\n' });
  expect(readJournal()).toEqual({ started: 6, timedOut: [] });
});

test("a project's own copy of the library comes first, also in CommonJS", async () => {
  const copy =
    "exports.defineFunction = (f) => ({ ...f, name: 'own', [Symbol.for('mesozoo.function')]: true });";
  const { run, ended } = startWorker(
    {
      'node_modules/mesozoo-client/index.js': copy,
      'a.cjs': `const { createMachine } = require('xstate');
        const run = () => process.exit(createMachine({ id: '5' }).id);
        module.exports = { a: require('mesozoo-client').defineFunction({ run }) };`,
    },
    ['a.cjs'],
  );
  await run([{ function: 'own' }]);
  expect(await ended).toMatchObject({ exitCode: 5 });
});

test('a project of "npm init" may import in its TypeScript files', async () => {
  const { run, ended } = startWorker({
    'package.json': '{ "type": "commonjs" }',
    'code.ts': 'export const code: number = 5;',
    'a.ts': `${IMPORT}import { code } from './code.ts';${define('a', '() => process.exit(code)')}`,
  });
  await run([{ function: 'a' }]);
  expect(await ended).toMatchObject({ exitCode: 5 });
});

test('the watchdog blames the call that blocks the loop, and not one that is only overdue', async () => {
  const waits = define('waits', '() => new Promise(() => {})');
  const spins = define('spins', 'async () => { for (;;) await null; }');
  const { run, ended, readJournal } = startWorker({ 'a.ts': IMPORT + waits + spins });
  const limit = { timeoutMs: 10, graceMs: 0 };
  expect(await run(['waits', 'spins'].map((name) => ({ function: name, ...limit })))).toEqual([]);
  expect(await ended).toMatchObject({ signal: 'SIGKILL', stderr: expect.stringContaining('102') });
  expect(readJournal()).toEqual({ started: 2, timedOut: [2] });
});
