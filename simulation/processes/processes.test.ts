import { describe, expect, test } from 'vitest';
import type { ProcessEnd, ProcessIdentity } from '#actors/ports/processes.ts';
import { Lifetime } from '../core/lifetime.ts';
import { World } from '../world/world.ts';
import { HostProcesses } from './processes.ts';
import { readScript } from './script.ts';

describe('scripts', () => {
  test.each([
    [['/bin/sh', '-c', 'sleep 2; exit 3'], 2000, 3],
    [['/bin/sh', '-c', 'echo hi && sleep 0.5'], 500, 0],
    [['sleep', '1.5'], 1500, 0],
    [['true'], 0, 0],
    [['false'], 0, 1],
    [['no-such-program', 'x'], 0, 127],
  ] as const)('%j', (argv, sleepMs, exitCode) => {
    const script = readScript(argv);
    const slept = script.steps.reduce(
      (sum, step) => sum + (step.kind === 'sleep' ? step.ms : 0),
      0,
    );
    expect([slept, script.exitCode]).toEqual([sleepMs, exitCode]);
  });
});

function launch(command: string, seed = 1, input?: 'stream') {
  const world = new World({ seed });
  const host = new HostProcesses({
    hostname: 'm1',
    scheduler: world.scheduler,
    random: world.random.fork('m1'),
    trace: world.trace,
  });
  const lifetime = new Lifetime('agent');
  const port = host.attach(lifetime);
  let identity: ProcessIdentity | undefined;
  port.launch(
    { sandbox: 't.1', argv: ['/bin/sh', '-c', command], env: {}, ...(input && { input }) },
    (result) => {
      if ('pid' in result) identity = result;
    },
  );
  world.runForMs(20);
  const ends: ProcessEnd[] = [];
  const watch = (by = port) => by.watch('t.1', identity!, (end) => ends.push(end));
  return { world, host, lifetime, port, identity: () => identity!, ends, watch };
}

test('a process runs, writes its output, and its exit is reported once', () => {
  const { world, port, ends, watch, host } = launch('echo hi; sleep 1; exit 3');
  watch();
  world.runForMs(500);
  expect([ends, host.running().length]).toEqual([[], 1]);
  world.runForMs(1000);
  expect([ends, host.running().length]).toEqual([[{ kind: 'exited', exitCode: 3 }], 0]);
  expect(new TextDecoder().decode(port.readOutput('t.1', 'stdout', 0, 100)!.bytes)).toBe('hi\n');
});

test('a process outlives its agent, whose next run gets its exit status', () => {
  const { world, host, lifetime, ends, watch, identity } = launch('sleep 1; exit 4');
  lifetime.end();
  world.runForMs(2000);
  const next = host.attach(new Lifetime('agent again'));
  expect(next.find('t.1')).toEqual(identity());
  watch(next);
  world.runForMs(10);
  expect(ends).toEqual([{ kind: 'exited', exitCode: 4 }]);
});

test.each([
  ['SIGTERM', 'sleep 9', [{ kind: 'signalled', signal: 'SIGTERM' }]],
  ['SIGTERM', "trap '' TERM; sleep 9", []],
  ['SIGKILL', "trap '' TERM; sleep 9", [{ kind: 'signalled', signal: 'SIGKILL' }]],
] as const)('%s to: %s', (signal, command, expected) => {
  const { world, port, ends, watch, identity } = launch(command);
  watch();
  port.signal(identity(), signal);
  world.runForMs(100);
  expect(ends).toEqual(expected);
});

test('a process reads its standard input to the end', () => {
  const { world, port, ends, watch } = launch('cat; echo end', 1, 'stream');
  watch();
  const nothing = () => undefined;
  const handlers = { data: nothing, ended: nothing, drained: nothing, closed: nothing };
  const pipe = port.openInput('t.1', handlers)!;
  pipe.write(Buffer.from('one '));
  world.runForMs(100);
  pipe.write(Buffer.from('two '));
  expect(ends).toEqual([]);
  pipe.end();
  world.runForMs(100);
  expect(ends).toEqual([{ kind: 'exited', exitCode: 0 }]);
  expect(Buffer.from(port.readOutput('t.1', 'stdout', 0, 100)!.bytes).toString()).toBe(
    'one two end\n',
  );
  expect(port.openInput('t.1', handlers)).toBeUndefined();
});

test('a power cut ends all processes without an exit record', () => {
  const { world, host, ends, watch } = launch('sleep 9');
  host.crashHost();
  watch(host.attach(new Lifetime('agent again')));
  world.runForMs(10);
  expect(ends).toEqual([{ kind: 'vanished' }]);
});
