import { mkdirSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { GIVE_UP_MS } from '#actors/agent/master/shutdown.ts';
import {
  isAlive,
  type ProcessIdentity,
  readStartTime,
  signalProcess,
} from '../core/process-identity.ts';
import { stopGraceMs } from '../core/stop-policy.ts';
import { Child, type ChildExit } from './child.ts';
import { findOrphans, stopOrphans } from './orphans.ts';

let directory: string;
const children: Child[] = [];
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'mesozoo-child-'));
});
afterEach(async () => {
  await Promise.all(children.splice(0).map((child) => child.stop(0)));
  rmSync(directory, { recursive: true });
});

function shell(script: string, name = 'coord-1') {
  const exits: ChildExit[] = [];
  const changes: (ProcessIdentity | undefined)[] = [];
  const log = join(directory, `${name}.log`);
  const child: Child = new Child(
    { name, command: () => ['/bin/sh', '-c', script], env: { SOME: 'thing' }, log },
    { onExit: (exit) => exits.push(exit), onChange: () => changes.push(child.identity) },
  );
  children.push(child);
  child.start();
  return { child, exits, changes, log };
}

async function until(condition: () => boolean): Promise<void> {
  while (!condition()) await new Promise((resolve) => setTimeout(resolve, 10));
}

describe('a child process', () => {
  it('runs in its own session, with its environment and log file', async () => {
    const { child, log } = shell('echo $SOME; cut -d" " -f6 /proc/$$/stat; exec sleep 60');
    await until(() => readFileSync(log, 'utf8').split('\n').length > 2);
    expect(readFileSync(log, 'utf8')).toBe(`thing\n${child.identity?.pid}\n`);
  });

  it.each([
    ['exit 70', 'exit code 70', 250],
    ['kill -9 $$', 'SIGKILL', 250],
    ['exit 78', 'exit code 78', undefined],
  ])('that exits through "%s" is reported as %s', async (script, status, restartInMs) => {
    const { child, exits, log } = shell(script);
    await until(() => exits.length > 0);
    expect(exits[0]).toMatchObject({ name: 'coord-1', status, log });
    expect(exits[0]?.restartInMs).toBe(restartInMs);
    expect(child.identity).toBeUndefined();
  });

  it('is restarted with exponential backoff', async () => {
    const { exits } = shell('exit 1');
    await until(() => exits.length === 3);
    expect(exits.map(({ restartInMs }) => restartInMs)).toEqual([250, 500, 1000]);
    expect(exits.map(({ exitsInARow }) => exitsInARow)).toEqual([1, 2, 3]);
  });

  it('has its exit reported and its restart scheduled before the change is recorded', async () => {
    const calls: string[] = [];
    const child: Child = new Child(
      {
        name: 'coord-1',
        env: {},
        log: join(directory, 'coord-1.log'),
        command: () => ['/bin/sh', '-c', 'exit 74'],
      },
      {
        onExit: ({ restartInMs }) => calls.push(`died, again in ${restartInMs}`),
        onChange: () => {
          if (child.identity === undefined) calls.push('written');
        },
      },
    );
    children.push(child);
    child.start();
    await until(() => calls.length >= 2);
    expect(calls.slice(0, 2)).toEqual(['died, again in 250', 'written']);
  });

  it('runs even if its log cannot be opened', async () => {
    mkdirSync(join(directory, 'coord-1.log'));
    const { exits } = shell('echo lost && exit 7');
    await until(() => exits.length > 0);
    expect(exits[0]).toMatchObject({ status: 'exit code 7', restartInMs: 250 });
  });

  it('reports the cause from the crash record in its log', async () => {
    const record = '{"level":"fatal","message":"crashed","code":"DISK_FULL","reason":"no space"}';
    const { exits } = shell(`echo starting; echo '${record}'; exit 74`);
    await until(() => exits.length > 0);
    expect(exits[0]?.reason).toBe('DISK_FULL: no space');
  });

  it('whose program does not exist is reported as exited', async () => {
    const exits: ChildExit[] = [];
    const child = new Child(
      { name: 'x', command: () => ['/nowhere'], env: {}, log: join(directory, 'x.log') },
      { onExit: (exit) => exits.push(exit), onChange: () => undefined },
    );
    children.push(child);
    child.start();
    await until(() => exits.length > 0);
    expect(exits[0]?.status).toContain('ENOENT');
  });

  it('is stopped without an exit report, even if suspended, and killed if it ignores the signal', async () => {
    const { child, exits, log } = shell("trap '' TERM; echo up; while :; do sleep 0.1; done");
    await until(() => readFileSync(log, 'utf8').includes('up'));
    child.signal('SIGSTOP');
    const running = child.identity as ProcessIdentity;
    await child.stop(200);
    expect(isAlive(running)).toBe(false);
    expect(exits).toEqual([]);
  });
});

describe('an orphan', () => {
  it('is identified by its pid and start time', async () => {
    const { child } = shell('exec sleep 60');
    const { pid, startedAt } = child.identity as ProcessIdentity;
    expect(readStartTime(pid)).toBe(startedAt);
    const record = (start: string) => ({
      children: [{ name: 'agent-1', pid, startedAt: start }],
    });
    expect(findOrphans(record(startedAt))).toHaveLength(1);
    expect(findOrphans(record('another'))).toEqual([]);
    expect(signalProcess({ pid, startedAt: 'another' }, 'SIGKILL')).toBe(false);
    expect(isAlive({ pid, startedAt })).toBe(true);
  });

  it('gets SIGKILL if it is an agent, so that tasks keep running, and otherwise SIGTERM', async () => {
    const script = 'trap "echo asked; exit 0" TERM; echo up; while :; do sleep 0.05; done';
    const [agent, coord] = [shell(script, 'agent-1'), shell(script, 'coord-1')];
    await until(() => [agent, coord].every(({ log }) => readFileSync(log, 'utf8') === 'up\n'));
    const orphans = [agent, coord].map(({ child }) => ({
      name: child.name,
      ...(child.identity as ProcessIdentity),
    }));
    await stopOrphans(orphans, 'keepTasks');
    expect(orphans.some(isAlive)).toBe(false);
    await until(() => agent.exits.length > 0 && coord.exits.length > 0);
    expect(readFileSync(agent.log, 'utf8')).toBe('up\n');
    expect(readFileSync(coord.log, 'utf8')).toBe('up\nasked\n');
  });

  it('gets the grace period of its kind, which lets an agent stop its tasks first', async () => {
    const script =
      'trap "sleep 0.3; echo ended; exit 0" PWR; echo up; while :; do sleep 0.05; done';
    const agent = shell(script, 'agent-1');
    await until(() => readFileSync(agent.log, 'utf8') === 'up\n');
    const orphans = [{ name: 'agent-1', ...(agent.child.identity as ProcessIdentity) }];
    await stopOrphans(orphans, 'requeueTasks', { agent: 20_000, master: 0, coord: 0, nats: 0 });
    expect(readFileSync(agent.log, 'utf8')).toBe('up\nended\n');
    expect(stopGraceMs.agent).toBeGreaterThan(GIVE_UP_MS);
  });
});
