/** The child process of `SeedRunner`. */
import { flushCompileCache } from 'node:module';
import { importWithMutant, MutantError } from './core/mutant.ts';
import type { SeedReply, SeedRequest } from './seed-runner.ts';

type Simulator = typeof import('../run.ts');

const SIMULATOR_URL = import.meta.resolve('../run.ts');
let simulator: Simulator | undefined;

async function handle({ mutant, seed, profile, isTraced }: SeedRequest): Promise<SeedReply> {
  try {
    simulator ??= await (mutant === undefined
      ? import('../run.ts')
      : importWithMutant<Simulator>(mutant, SIMULATOR_URL));
  } catch (error) {
    return { loadError: error instanceof MutantError ? error.problem : String(error) };
  }
  const print = (line: string) => process.stdout.write(`${line}\n`);
  try {
    const { violations } = simulator.run({ seed, profile, ...(isTraced && { print }) });
    return { failure: violations[0] };
  } catch (error) {
    // Checkers and workloads call the product's code too, outside any actor.
    return { failure: { checker: 'exception', text: (error as Error).stack ?? String(error) } };
  }
}

process.on('message', async (request: SeedRequest) => {
  const reply = await handle(request);
  // The parent may kill this process after the reply, so the cache and the trace are written first.
  flushCompileCache();
  process.stdout.write('', () => process.send!(reply));
});
