/**
 * Measures a container of a local image from launch to removal, alternating with `docker run --rm`
 * with the same settings.
 */
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { createTask, RESOURCES, TestAgent } from '#tests/executors/agent.ts';
import { IMAGE, TestEngine } from '#tests/executors/engine.ts';
import { requirePrerequisites } from '#tests/prerequisites/install.ts';
import type { Figure } from '../report.ts';

const STARTS_MAX = 20;

export async function measureContainers(rounds: number, tasks: number): Promise<Figure[]> {
  if (process.getuid?.() !== 0) return [];
  await requirePrerequisites('Docker');
  const starts = Math.min(tasks, STARTS_MAX);
  const engine = await TestEngine.open();
  const data = join(engine.directory, 'agent');
  mkdirSync(data);
  const agent = new TestAgent({ data, dockerSocket: engine.socket });
  const dockerFlags = ['--rm', '--init', '--network=host', `--memory=${RESOURCES.mem}m`];
  const measured = Array.from({ length: rounds }, () => ({ oursMs: 0, theirsMs: 0 }));
  for (const round of measured)
    for (let start = 0; start < starts; start++) {
      round.theirsMs += await timeMs(() => engine.docker('run', ...dockerFlags, IMAGE, 'true'));
      round.oursMs += await timeMs(() => agent.run(createTask({ image: IMAGE, argv: ['true'] })));
    }
  agent.close();
  await engine.close();
  return [
    {
      what: 'docker run: duration',
      unit: 'ms',
      values: measured.map(({ theirsMs }) => theirsMs / starts),
    },
    {
      what: 'container start rate relative to docker run',
      unit: '×',
      goal: { atLeast: 0.8 },
      values: measured.map(({ oursMs, theirsMs }) => theirsMs / oursMs),
    },
  ];
}

async function timeMs(action: () => Promise<unknown>): Promise<number> {
  const startMs = performance.now();
  await action();
  return performance.now() - startMs;
}
