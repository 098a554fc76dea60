/** Tests wrapper reuse: no state of one command may leak into the next. */
import { mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it } from 'vitest';
import type { LaunchSpec, ProcessEnd, ProcessIdentity } from '#actors/ports/processes.ts';
import { silentLog } from '#actors/testing/silent-log.ts';
import { isGone, readStat } from '../linux/proc.ts';
import { buildWrapperRequest } from '../processes/launch-request.ts';
import { LinuxProcesses } from '../processes/processes.ts';
import { getWorkDirectory } from '../sandbox/layout.ts';
import { encodeRequest } from './request.ts';

const MIB = 1024 * 1024;
let root: string;
let processes: LinuxProcesses;
let launches = 0;

beforeEach(() => {
  root = mkdtempSync(join(tmpdir(), 'mesozoo-wrappers-'));
  processes = new LinuxProcesses(root, silentLog);
});
afterEach(() => {
  processes.close();
  rmSync(root, { recursive: true, force: true, maxRetries: 5 });
});

async function run(command: string, more: Partial<LaunchSpec> = {}) {
  const sandbox = `task.${++launches}`;
  const spec = { sandbox, argv: ['sh', '-c', command], env: { PATH: '/usr/bin:/bin' }, ...more };
  const identity = await new Promise<ProcessIdentity>((done, fail) =>
    processes.launch(spec, (result) =>
      'failure' in result ? fail(new Error(result.failure)) : done(result),
    ),
  );
  const end = await new Promise<ProcessEnd>((done) => processes.watch(sandbox, identity, done));
  const output = readFileSync(join(getWorkDirectory(join(root, sandbox)), 'stdout'), 'utf8');
  return { sandbox, output, end: end as Extract<ProcessEnd, { kind: 'exited' }> };
}

async function until(condition: () => boolean): Promise<void> {
  while (!condition()) await new Promise((done) => setTimeout(done, 5));
}

it('the next command reuses the wrapper, and inherits nothing from the previous one', async () => {
  const look = 'echo $PPID "$SECRET"; umask; ulimit -n; ls /proc/self/fd';
  const { output } = await run(look);
  await run('echo other', { env: { SECRET: 'x' }, umask: '077', limits: { openFiles: 20 } });
  await expect(run('true', { directory: '/no\nended 0' })).rejects.toThrow('/no\nended 0 does not');
  expect((await run(look)).output).toBe(output);
});

it('each command has its own variables, whichever of them it shares with the one before', async () => {
  const look = `echo $PPID "$SAME" "$OTHER" "\${EMPTIED-none}" "\${GONE-none}" "\${PATH##*:}"`;
  const PATH = '/usr/bin:/bin:/shared';
  const env = { PATH, SAME: 'same', OTHER: 'a=1', EMPTIED: 'full', GONE: 'here' };
  // To remove that file the wrapper runs a program, with variables of its own.
  const first = await run(`touch "$TMPDIR/left"; ${look}`, { env });
  const wrapper = Number.parseInt(first.output, 10);
  const second = await run(look, { env: { PATH, SAME: 'same', OTHER: 'b=2', EMPTIED: '' } });
  expect(second.output).toBe(`${wrapper} same b=2  none /shared\n`);
  expect((await run(look, { env })).output).toBe(first.output);
});

it('a request contains only the changes to the environment', () => {
  const requestWith = (env: LaunchSpec['env']) =>
    buildWrapperRequest(
      { sandbox: 'a.1', argv: ['true'], env },
      { run: '/run', work: '/work' },
      undefined,
    );
  const before = requestWith({ SAME: 'x', OTHER: '1', GONE: 'x' });
  const message = encodeRequest(requestWith({ SAME: 'x', OTHER: '2' }), before);
  expect(message.split('\0').slice(-6)).toEqual(['0', '1', 'GONE', 'OTHER', '2', '']);
});

it('variables do not affect the wrapper, and may be empty or contain any characters', async () => {
  const env = { PERL5OPT: '-Mnone', WORD: 'Grüße 🌍', EMPTY: '' };
  const { output } = await run('', { argv: ['/usr/bin/env'], env });
  expect(output.split('\n')).toEqual(expect.arrayContaining(['WORD=Grüße 🌍', 'EMPTY=']));
});

it.each([undefined, 'stream', { columns: 80, rows: 24 }] as const)(
  'the peak memory of a short command is known, with the input %j',
  async (input) => {
    const large = await run('dd if=/dev/zero of=/dev/null bs=64M count=1; true', { input });
    expect(large.end.memBytesMax).toBeGreaterThan(60 * MIB);
    expect(large.end.cpuSeconds).toBeGreaterThan(0);
    expect((await run('true', { input })).end.memBytesMax).toBeLessThan(20 * MIB);
  },
);

it('no command waits for the end of another', async () => {
  const meet = `touch ../../.here-$$; until set -- ../../.here-*; [ $# = 12 ]; do sleep 0.1; done`;
  const all = await Promise.all(Array.from({ length: 12 }, () => run(meet)));
  expect(all.map(({ end }) => end.exitCode)).toEqual(all.map(() => 0));
});

it('each of many commands has its own exit status and output', async () => {
  const numbers = Array.from({ length: 100 }, (_, number) => number);
  const all = await Promise.all(numbers.map((number) => run(`echo ${number}; exit ${number}`)));
  expect(all.map(({ end }) => end.exitCode)).toEqual(numbers);
  expect(all.map(({ output }) => Number(output))).toEqual(numbers);
  for (const { sandbox } of all) processes.removeSandbox(sandbox);
  const shared = ['work', '.runs', '.tmp', '.secret'];
  await until(() => readdirSync(root).every((name) => shared.includes(name)));
  expect(processes.listSandboxes()).toEqual([]);
});

it('no command is lost to an idle wrapper that was killed, even before its death is noticed', async () => {
  const wrapper = Number((await run('echo $PPID')).output);
  process.kill(wrapper, 'SIGKILL');
  while (!isGone(readStat(wrapper)));
  expect((await run('echo next')).output).toBe('next\n');
});

it('an idle wrapper ends with its agent', async () => {
  const wrapper = Number((await run('echo $PPID')).output);
  processes.close();
  await until(() => isGone(readStat(wrapper)));
});
