/** Restate's service, with the workflow of project/workflows.ts. It listens on its default port. */
import { requirePeer, STEPS } from './contender.ts';

interface Context {
  run(name: string, step: () => number): Promise<number>;
}

const restate = requirePeer('@restatedev/restate-sdk');

async function run(context: Context, input: number): Promise<number> {
  let n = input;
  for (let step = 0; step < STEPS; step++) n = await context.run('increment', () => n + 1);
  return n;
}

await restate.serve({ services: [restate.workflow({ name: 'steps', handlers: { run } })] });
process.send!('ready');
