import { expect, it } from 'vitest';
import { limits } from '#protocol/core/limits.ts';
import { AgentWorld } from './testing/world.ts';

it.each([
  [true, 'a\tb \n'.padEnd(limits.reportBytes, 'x')],
  [false, undefined],
])(
  'with keepsReport %s, the terminal update has a bounded report or none',
  (keepsReport, report) => {
    const world = AgentWorld.registered();
    world.launch('a.1', { info: { command: { shell: false, value: '/bin/true', keepsReport } } });
    world.processes.write('a.1', 'report', `a\tb\x1b\n${'x'.repeat(limits.reportBytes)}`);
    world.crash();
    world.restart();
    world.run(1000);
    world.processes.end('a.1', { kind: 'exited', exitCode: 0 });
    world.run(2000);
    expect(world.updates('a.1').at(-1)).toMatchObject({ state: 'TASK_FINISHED' });
    expect(world.updates('a.1').at(-1)!.report).toBe(report);
  },
);
