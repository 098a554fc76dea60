/**
 * DBOS is a library, so this one process starts the runs and executes them. Its argument is the
 * database's URL. Each message from its parent is a number of runs, and is answered when they have ended.
 */
import { requirePeer, runAndCheck, STEPS } from './contender.ts';

const { DBOS } = requirePeer('@dbos-inc/dbos-sdk');

async function runSteps(input: number): Promise<number> {
  let n = input;
  for (let step = 0; step < STEPS; step++)
    n = await DBOS.runStep(async () => n + 1, { name: 'increment' });
  return n;
}

const steps = DBOS.registerWorkflow(runSteps, { name: 'steps' });
DBOS.setConfig({ name: 'bench', systemDatabaseUrl: process.argv[2] });
await DBOS.launch();
process.on('message', async (runs: number) => {
  await runAndCheck(runs, steps);
  process.send!('done');
});
process.send!('ready');
