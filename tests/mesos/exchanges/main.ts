/**
 * Entry point of `npm test -- mesos`. Exits with 1 on an unexpected difference, and with 2 if a
 * file cannot be replayed.
 */
import { resolve } from 'node:path';
import { Command } from 'commander';
import { getRecordingPath, play, recordingNames } from './play.ts';
import { startRealTarget } from './real-target.ts';
import { startVirtualTarget } from './target.ts';

const command = new Command('npm test -- mesos')
  .description(
    'Replays exchanges recorded from Apache Mesos against mesozoo; see tests/mesos/exchanges/README.md',
  )
  .argument('[files...]', 'files, or recording names such as "weights" (default: all recordings)')
  .option('--real', 'use real processes instead of the virtual clock')
  .option('--all', 'also print intentional differences')
  .parse();
const { real, all } = command.opts<{ real?: true; all?: true }>();
const names = command.args.length > 0 ? command.args : recordingNames;

let failed = 0;
for (const name of names) {
  // npm runs scripts in the directory of package.json.
  const file = recordingNames.includes(name)
    ? getRecordingPath(name)
    : resolve(process.env.INIT_CWD ?? '.', name);
  const { failures, intentional } = await play(
    file,
    real ? startRealTarget : startVirtualTarget,
  ).catch((error) => command.error(`${name}: ${error.message}`, { exitCode: 2 }));
  if (failures.length > 0) failed += 1;
  console.log(
    `${failures.length > 0 ? 'FAILED' : 'passed'} ${name} (${intentional.length} intentional)`,
  );
  for (const line of failures) console.log(`  ${line}`);
  if (all) for (const { line } of intentional) console.log(`  intentional: ${line}`);
}
console.log(`${names.length - failed} passed, ${failed} failed`);
process.exitCode = failed > 0 ? 1 : 0;
