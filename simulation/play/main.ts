/**
 * `npm run play -- FILE.json` replays recorded decisions of Mesos' allocator or YARN's
 * CapacityScheduler against our allocator and prints each difference. Exits with 1 if a scenario
 * fails, and with 2 if a file is invalid.
 */
import { readFileSync } from 'node:fs';
import { resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { MesozooError } from '#protocol/core/errors.ts';
import { play } from './play.ts';
import { hasFailed, report, type ScenarioResult } from './report/results.ts';

const HELP = `npm run play -- FILE.json...

Plays recorded decisions of Mesos' allocator or of YARN's CapacityScheduler against our own allocator.
What the files look like, and two of them: simulation/play/README.md.
`;

function run(files: readonly string[]): void {
  const results: ScenarioResult[] = [];
  for (const file of files)
    try {
      // npm runs scripts in the directory of package.json.
      results.push(...play(readFileSync(resolve(process.env.INIT_CWD ?? '.', file), 'utf8')));
    } catch (error) {
      const isOfFile = error instanceof MesozooError || (error as { code?: string }).code;
      if (!isOfFile) throw error;
      process.stderr.write(`${file}: ${(error as Error).message}\n`);
      process.exitCode = 2;
      return;
    }
  process.stdout.write(`${report(results).join('\n')}\n`);
  process.exitCode = results.some(hasFailed) ? 1 : 0;
}

const { values, positionals } = parseArgs({
  options: { help: { type: 'boolean', short: 'h', default: false } },
  allowPositionals: true,
});
if (values.help) process.stdout.write(HELP);
else if (positionals.length > 0) run(positionals);
else {
  process.stderr.write(HELP);
  process.exitCode = 2;
}
