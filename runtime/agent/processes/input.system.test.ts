/** Tests standard input and terminals with real processes. */

import { mkdtempSync, rmSync } from 'node:fs';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import type { LaunchSpec, Pipe, ProcessEnd, ProcessIdentity } from '#actors/ports/processes.ts';
import { silentLog } from '#actors/testing/silent-log.ts';
import { readStat } from '../linux/proc.ts';
import { findStarted, readEnd } from '../sandbox/runs.ts';
import { LinuxProcesses } from './processes.ts';

const isRoot = process.getuid?.() === 0;
const size = { columns: 100, rows: 30 };

let root: string;
let processes: LinuxProcesses;
const opened: LinuxProcesses[] = [];
const launched: ProcessIdentity[] = [];

beforeEach(() => {
  root = mkdtempSync(join(tmpdir(), 'mesozoo-input-'));
  processes = open();
});
afterEach(() => {
  for (const identity of launched.splice(0)) processes.signal(identity, 'SIGKILL');
  for (const port of opened.splice(0)) port.close();
  rmSync(root, { recursive: true, force: true, maxRetries: 5 });
});

/** Simulates another agent process on the same host. */
function open(): LinuxProcesses {
  const port = new LinuxProcesses(root, silentLog);
  opened.push(port);
  return port;
}

async function launch(command: string, more: Partial<LaunchSpec> = {}): Promise<ProcessIdentity> {
  const spec = {
    sandbox: 'task.1',
    argv: ['/bin/sh', '-c', command],
    env: { PATH: '/usr/bin:/bin' },
  };
  const result = await new Promise<ProcessIdentity | { failure: string }>((done) =>
    processes.launch({ ...spec, input: 'stream', ...more }, done),
  );
  if ('failure' in result) throw new Error(result.failure);
  launched.push(result);
  return result;
}

const endOf = (identity: ProcessIdentity, port = processes) =>
  new Promise<ProcessEnd>((done) => port.watch('task.1', identity, done));

function output(): string {
  const read = processes.readOutput('task.1', 'stdout', 0, 1_000_000);
  return Buffer.from(read?.bytes ?? []).toString('latin1');
}

async function until(condition: () => boolean): Promise<void> {
  while (!condition()) await new Promise((done) => setTimeout(done, 5));
}

function heard() {
  const events: string[] = [];
  const drains: (() => void)[] = [];
  const handlers = {
    data: (bytes: Uint8Array) => events.push(Buffer.from(bytes).toString('latin1')),
    ended: () => events.push('ended'),
    drained: () => {
      for (const done of drains.splice(0)) done();
    },
    closed: () => events.push('closed'),
  };
  return { events, handlers, drained: () => new Promise<void>((done) => drains.push(done)) };
}

const text = (words: string) => Buffer.from(words);
const exited = (exitCode: number) => ({ kind: 'exited', exitCode });

describe('a stream', () => {
  it('is read by the command up to its end', async () => {
    const identity = await launch('cat; echo after');
    const pipe = processes.openInput('task.1', heard().handlers)!;
    pipe.write(text('one\n'));
    await until(() => output() === 'one\n');
    pipe.write(text('two\n'));
    pipe.end();
    expect(await endOf(identity)).toMatchObject(exited(0));
    expect(output()).toBe('one\ntwo\nafter\n');
  });

  it('that ends at once is empty', async () => {
    const identity = await launch('wc -c');
    processes.openInput('task.1', heard().handlers)!.end();
    expect(await endOf(identity)).toMatchObject(exited(0));
    expect(output().trim()).toBe('0');
  });

  it('is accepted no faster than the command reads', async () => {
    const identity = await launch('sleep 0.3; sha256sum | cut -c1-8; wc -c <&0');
    const { handlers, drained } = heard();
    const pipe = processes.openInput('task.1', handlers)!;
    const piece = Buffer.alloc(1024 * 1024, 'x');
    for (let count = 0; count < 20; count++) {
      pipe.write(piece);
      if (pipe.waitingBytes > 0) await drained();
      expect(pipe.waitingBytes).toBe(0);
    }
    pipe.end();
    expect(await endOf(identity)).toMatchObject(exited(0));
    expect(output()).toMatch(/^[0-9a-f]{8}\n0\n$/);
  });

  it('that the command stops reading is closed without affecting the exit status', async () => {
    const identity = await launch('head -c 3; exit 4');
    const { events, handlers } = heard();
    const pipe = processes.openInput('task.1', handlers)!;
    pipe.write(Buffer.alloc(1_000_000, 'y'));
    expect(await endOf(identity)).toMatchObject(exited(4));
    await until(() => events.length > 0);
    expect([output(), events]).toEqual(['yyy', ['closed']]);
  });

  it('that is never written leaves nothing behind when the command ends', async () => {
    expect(await endOf(await launch('exit 5'))).toMatchObject(exited(5));
  });

  it('does not end when its agent dies, and the next agent continues it', async () => {
    const identity = await launch('cat; echo ended');
    const pipe = processes.openInput('task.1', heard().handlers)!;
    pipe.write(text('half'));
    await until(() => output() === 'half');
    pipe.destroy();
    const next = open();
    const continued = next.openInput('task.1', heard().handlers)!;
    expect(continued.earlierBytes).toBe(4);
    continued.write(text(' and '));
    continued.end();
    await until(() => output() === 'half and ended\n');
    next.signal(identity, 'SIGKILL');
  });

  it('that had ended is known to have ended by the next agent', async () => {
    await launch('cat; sleep 60');
    processes.openInput('task.1', heard().handlers)!.end();
    const { events, handlers } = heard();
    await until(() => open().openInput('task.1', handlers) !== undefined);
    await until(() => events.length > 0);
    expect(events).toEqual(['closed']);
  });

  it.runIf(isRoot)('is readable by another user, also as /dev/stdin', async () => {
    const identity = await launch('cat /dev/stdin', { user: 'nobody' });
    const pipe: Pipe = processes.openInput('task.1', heard().handlers)!;
    pipe.write(text('hello'));
    pipe.end();
    expect(await endOf(identity)).toMatchObject(exited(0));
    expect(output()).toBe('hello');
  });

  it('does not exist for a command without input', async () => {
    await launch('sleep 60', { input: undefined as never });
    expect(processes.openInput('task.1', heard().handlers)).toBeUndefined();
  });
});

describe('a terminal', () => {
  it('has its size, echoes, and serves as all three standard streams', async () => {
    const identity = await launch('stty size; test -t 0 -a -t 1 -a -t 2; echo $?; read x; exit 7', {
      input: size,
    });
    const pipe = processes.openInput('task.1', heard().handlers)!;
    await until(() => output() === '30 100\r\n0\r\n');
    pipe.write(text('typed\r'));
    expect(await endOf(identity)).toMatchObject(exited(7));
    expect(output()).toBe('30 100\r\n0\r\ntyped\r\n');
  });

  it('can be resized, and turns Ctrl-C into SIGINT', async () => {
    const identity = await launch(
      'trap "stty size" WINCH; trap "echo stopped; exit 3" INT; echo ready; while :; do sleep 0.02; done',
      { input: size },
    );
    const pipe = processes.openInput('task.1', heard().handlers)!;
    await until(() => output().includes('ready'));
    processes.resize(identity, { columns: 50, rows: 20 });
    await until(() => output().includes('20 50'));
    pipe.write(text('\u0003'));
    expect(await endOf(identity)).toMatchObject(exited(3));
    expect(output()).toContain('stopped');
  });

  it('shows all that was written before the end', async () => {
    expect(await endOf(await launch('seq 20000', { input: size }))).toMatchObject(exited(0));
    expect(output().endsWith('19999\r\n20000\r\n')).toBe(true);
  });

  it('outlives the agent, and accepts input from the next one', async () => {
    const identity = await launch('read a; read b; echo "$a $b"', { input: size });
    const first = processes.openInput('task.1', heard().handlers)!;
    first.write(text('one\r'));
    await until(() => output().includes('one'));
    first.destroy();
    const next = open();
    next.openInput('task.1', heard().handlers)!.write(text('two\r'));
    expect(await endOf(identity, next)).toMatchObject(exited(0));
    expect(output()).toContain('one two\r\n');
  });

  it('has not ended for the next agent while its last output is in transit', async () => {
    const identity = await launch('kill -STOP $$; echo last', { input: size });
    await until(() => readStat(identity.pid)?.state === 'T');
    const { wrapperPid, run } = findStarted(join(root, 'task.1'))!;
    const carriers = -readStat(wrapperPid)!.group;
    process.kill(carriers, 'SIGSTOP');
    for (const pid of [wrapperPid, identity.pid]) process.kill(pid, 'SIGCONT');
    await until(() => readEnd(run) !== undefined);
    const shownAtEnd = endOf(identity, open()).then(output);
    await new Promise(setImmediate); // the first poll
    process.kill(carriers, 'SIGCONT');
    expect(await shownAtEnd).toBe('last\r\n');
  });

  it.runIf(isRoot)("is owned by the task's user", async () => {
    const identity = await launch('id -un; echo x >/dev/tty', { input: size, user: 'nobody' });
    expect(await endOf(identity)).toMatchObject(exited(0));
    expect(output()).toBe('nobody\r\nx\r\n');
  });
});

describe('a port', () => {
  it('accepts a connection whose directions close independently', async () => {
    const server = createServer({ allowHalfOpen: true }, (socket) => {
      let all = '';
      socket.on('data', (bytes) => {
        all += bytes.toString();
      });
      socket.on('end', () => socket.end(all.toUpperCase()));
    });
    await new Promise<void>((done) => server.listen(0, '127.0.0.1', done));
    const { port } = server.address() as { port: number };
    const { events, handlers } = heard();
    const pipe = processes.connect(undefined, port, handlers);
    pipe.write(text('hello'));
    pipe.end();
    await until(() => events.includes('closed'));
    expect(events).toEqual(['HELLO', 'ended', 'closed']);
    server.close();
    const refused = heard();
    processes.connect(undefined, port, refused.handlers);
    await until(() => refused.events.length > 0);
    expect(refused.events).toEqual(['closed']);
  });
});
