/** Real PyTorch and Lightning on two agent-only hosts. They compute on cpus. */
import { readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { beforeAll, expect, test } from 'vitest';
import { ensureCondaProgram } from '../../support/conda.ts';
import { TrainingDrill } from './drill.ts';
import { createTrainingHosts } from './hosts.ts';

const lab = createTrainingHosts({ upOptions: '--coords 1 --masters 2' });
let bin: string;

beforeAll(async () => {
  bin = dirname(await ensureCondaProgram('torchrun'));
});

test("the guide's section Lightning runs as written", () =>
  lab.runSection('Lightning', { PATH: `${bin}:$PATH` }));

test("the guide shows the example's batch script", () => {
  const guide = readFileSync(
    join(import.meta.dirname, '../../../docs/integrations/pytorch.md'),
    'utf8',
  );
  expect(guide).toContain(readFileSync(lab.getPath('train.sbatch'), 'utf8'));
});

test("Lightning's own handler saves and requeues the job at its time limit", async () => {
  const drill = new TrainingDrill(lab, 'auto_requeue');
  await drill.start(bin);
  await drill.reachTimeLimit();
  await drill.finish();
});

test("the example's training keeps its work through all events", async () => {
  const drill = new TrainingDrill(lab, 'recorded');
  await drill.start(bin);
  await drill.reachTimeLimit();
  await drill.preempt();
  await drill.drain(1);
  await drill.cut(0, 75);
  await drill.failOver();
  await drill.finish();
  expect(await lab.run('cat recorded/train.out')).toContain('the slope is 3.0');
}, 1_800_000);
