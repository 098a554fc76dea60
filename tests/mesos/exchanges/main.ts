/** `npm run play:mesos`. Exits with 1 when something has failed, with 2 when a file cannot be played. */
import { resolve } from 'node:path';
import { Command } from 'commander';
import { fileOf, play, subjects } from './play.ts';
import { realStage } from './real-stage.ts';
import { virtualStage } from './stages.ts';

const command = new Command('npm run play:mesos --')
  .description(
    'Plays exchanges recorded from Apache Mesos against ours: tests/mesos/exchanges/README.md',
  )
  .argument('[files...]', 'files, or names such as "weights" (default: all that are recorded)')
  .option('--real', 'against real processes, not under the virtual clock')
  .option('--all', 'print what differs on purpose too')
  .parse();
const { real, all } = command.opts<{ real?: true; all?: true }>();
const names = command.args.length > 0 ? command.args : subjects;

let failed = 0;
for (const name of names) {
  // npm runs scripts in the directory of package.json.
  const file = subjects.includes(name) ? fileOf(name) : resolve(process.env.INIT_CWD ?? '.', name);
  const { failures, onPurpose } = await play(file, real ? realStage : virtualStage).catch((error) =>
    command.error(`${name}: ${error.message}`, { exitCode: 2 }),
  );
  if (failures.length > 0) failed += 1;
  console.log(
    `${failures.length > 0 ? 'FAILED' : 'passed'} ${name} (${onPurpose.length} on purpose)`,
  );
  for (const line of failures) console.log(`  ${line}`);
  if (all) for (const { line } of onPurpose) console.log(`  on purpose: ${line}`);
}
console.log(`${names.length - failed} passed, ${failed} failed`);
process.exitCode = failed > 0 ? 1 : 0;
