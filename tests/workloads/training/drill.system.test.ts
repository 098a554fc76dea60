/** The short form of lightning.workload.test.ts. Its drill imitates PyTorch, which starts slowly. */
import { dirname } from 'node:path';
import { test } from 'vitest';
import { ensureCondaProgram } from '../../support/conda.ts';
import { TrainingDrill } from './drill.ts';
import { createTrainingHosts } from './hosts.ts';

const lab = createTrainingHosts({ upOptions: '--coords 1 --masters 2' });

test("the guide's section torchrun runs as written", async () => {
  const bin = dirname(await ensureCondaProgram('torchrun'));
  await lab.runSection('torchrun', { PATH: `${bin}:$PATH` });
}, 600_000);

test('a job of several processes on two hosts keeps its work through all events', async () => {
  const drill = new TrainingDrill(lab, 'imitation');
  await lab.run('mkdir bin; ln -s "$(command -v python3)" bin/python');
  await drill.start(lab.getPath('bin'));
  await drill.preempt();
  await drill.drain(1);
  // This is longer than the master waits for the agent of a service.
  await drill.cut(1, 45);
  await drill.failOver();
  await drill.reachTimeLimit();
  await drill.finish();
}, 900_000);
