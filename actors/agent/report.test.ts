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

const almostFull = 'x'.repeat(limits.reportBytes - 2);

it.each([
  ['fills the limit', `${almostFull}ä`, [`${almostFull}ä`, false, undefined]],
  ['has a character across the limit', `${almostFull}€`, [almostFull, true, undefined]],
  ['has a control character', 'a\r\n', ['a \n', false, true]],
  ['is not UTF-8', Uint8Array.of(97, 0xe2, 0x82), ['a\ufffd', false, true]],
])('a report that %s is marked accordingly', (_, content, expected) => {
  const world = AgentWorld.registered();
  const command = { shell: false, value: '/bin/true', keepsReport: true };
  world.launch('a.1', { info: { command } });
  world.processes.write('a.1', 'report', content);
  world.processes.end('a.1', { kind: 'exited', exitCode: 0 });
  world.run(2000);
  const { report, reportTruncated, reportAltered } = world.updates('a.1').at(-1)!;
  expect([report, reportTruncated, reportAltered]).toEqual(expected);
});
