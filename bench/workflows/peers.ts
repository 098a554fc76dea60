/**
 * DBOS on Debian's PostgreSQL, and Restate, all with their default durability. The benchmark has a
 * network namespace of its own, so their default ports are free.
 */
import { type ChildProcess, execFileSync, fork, spawn } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { on, once } from 'node:events';
import { chownSync, globSync, mkdtempDisposableSync } from 'node:fs';
import { request } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { pause } from '#tests/cluster/harness.ts';
import { withDescendants } from '../coord/process-tree.ts';
import { type Contender, requirePeer, runAndCheck } from './contender.ts';

const NOBODY = 65_534;
const RESTATE_PORTS = { ingress: 8080, admin: 9070, service: 9080 };
const RESTATE_START_MS = 120_000;

export async function startDbos(): Promise<Contender> {
  const programs = globSync('/usr/lib/postgresql/*/bin').sort().at(-1);
  if (programs === undefined) throw new Error('DBOS needs PostgreSQL: apt install postgresql');
  const directory = mkdtempDisposableSync(join(tmpdir(), 'mesozoo-bench-'));
  const { path } = directory;
  // PostgreSQL refuses to run as root.
  const isRoot = process.getuid!() === 0;
  if (isRoot) chownSync(path, NOBODY, NOBODY);
  const options = { cwd: path, ...(isRoot && { uid: NOBODY, gid: NOBODY }) };
  execFileSync(join(programs, 'initdb'), ['-D', path, '-U', 'bench', '-A', 'trust'], options);
  const server = spawn(join(programs, 'postgres'), ['-D', path, '-k', path], options);
  for await (const [line] of on(server.stderr, 'data')) if (/ready to accept/.test(line)) break;
  const program = await forkReady('dbos-program.ts', 'postgresql://bench@127.0.0.1/bench');
  return {
    listPids: () => withDescendants([server.pid!, program.pid!]),
    async run(runs) {
      program.send(runs);
      await receive(program);
    },
    async stop() {
      await end(program, 'SIGKILL');
      await end(server, 'SIGQUIT');
      directory.remove();
    },
  };
}

export async function startRestate(): Promise<Contender> {
  const directory = mkdtempDisposableSync(join(tmpdir(), 'mesozoo-bench-'));
  const binary = `@restatedev/restate-server-linux-${process.arch}/bin/restate-server`;
  const server = spawn(requirePeer.resolve(binary), {
    cwd: directory.path,
    env: { ...process.env, RESTATE_DISABLE_TELEMETRY: 'true' },
    stdio: ['ignore', 'ignore', 'inherit'],
  });
  const service = await forkReady('restate-service.ts');
  const runOne = (n: number) => post(RESTATE_PORTS.ingress, `/steps/${randomUUID()}/run`, n);
  const uri = `http://127.0.0.1:${RESTATE_PORTS.service}`;
  await repeatWhileStarting(() => post(RESTATE_PORTS.admin, '/deployments', { uri }));
  await repeatWhileStarting(() => runOne(0));
  return {
    listPids: () => [server.pid!, service.pid!],
    run: (runs) => runAndCheck(runs, runOne),
    async stop() {
      for (const child of [service, server]) await end(child, 'SIGKILL');
      directory.remove();
    },
  };
}

async function repeatWhileStarting(ask: () => Promise<unknown>): Promise<unknown> {
  for (const untilMs = performance.now() + RESTATE_START_MS; ; await pause(200))
    try {
      return await ask();
    } catch (error) {
      if (performance.now() > untilMs) throw error;
    }
}

/** `fetch`, which Restate's client uses, would cost it more cpu time. */
async function post(port: number, path: string, body: unknown): Promise<unknown> {
  const headers = { 'content-type': 'application/json' };
  const sent = request({ host: '127.0.0.1', port, path, method: 'POST', headers });
  const [response] = await once(sent.end(JSON.stringify(body)), 'response');
  const reply = await text(response);
  if (response.statusCode >= 300) throw new Error(`Restate, ${path}: ${reply}`);
  return JSON.parse(reply);
}

async function forkReady(file: string, ...args: string[]): Promise<ChildProcess> {
  const child = fork(join(import.meta.dirname, file), args, {
    // By default Restate's SDK prints two lines for each run.
    env: { ...process.env, RESTATE_LOGGING: 'WARN' },
    stdio: ['ignore', 'ignore', 'inherit', 'ipc'],
  });
  await receive(child);
  return child;
}

async function receive(child: ChildProcess): Promise<void> {
  for await (const _ of on(child, 'message', { close: ['exit'] })) return;
  throw new Error(`${child.spawnargs.join(' ')} has exited`);
}

async function end(child: ChildProcess, signal: NodeJS.Signals): Promise<void> {
  if (child.kill(signal)) await once(child, 'exit');
}
