/** `npm run soak`: see docs/soak.md. */
import { existsSync, mkdirSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { Command, Option } from 'commander';
import { registerInterruptCleanup } from '../cluster/interrupt-cleanup.ts';
import { requirePrerequisites } from '../prerequisites/install.ts';
import { listPrerequisites } from '../prerequisites/table.ts';
import { SoakCluster } from './cluster.ts';
import { faults } from './faults.ts';
import { Journal } from './journal.ts';
import { writeReport } from './report.ts';
import { Runner } from './runner.ts';

const command = new Command('npm run soak --')
  .option('--minutes <n>', 'length of the run; each fault runs at least once', Number, 0)
  .option('--seed <text>', 'selects the order, victims and lengths of faults', String(Date.now()))
  .addOption(
    new Option('--faults <names...>', 'run only these').choices(faults.map(({ name }) => name)),
  )
  .option(
    '--out <dir>',
    'new directory for the results',
    join(tmpdir(), `mesozoo-soak-${Date.now()}`),
  )
  .option('--report <dir>', 'only rewrite the report of a run from its journal')
  .parse();
const options = command.opts<{
  minutes: number;
  seed: string;
  faults?: string[];
  out: string;
  report?: string;
}>();
if (options.report !== undefined) {
  const journal = new Journal(options.report);
  if (!existsSync(journal.file)) command.error(`--report: ${journal.file} does not exist`);
  writeReport(journal.read(), options.report);
  process.exit();
}

const directory = resolve(options.out);
if (!(options.minutes >= 0)) command.error('--minutes must be a number, at least 0');
if (existsSync(directory)) command.error(`--out: ${directory} exists; name a new directory`);
// The path becomes part of shell commands.
if (/[^\w./-]/.test(directory)) command.error('--out may contain only letters, digits and _./-');
await requirePrerequisites(...listPrerequisites('tests/soak/main.ts'));

mkdirSync(directory, { recursive: true });
console.log(`seed ${options.seed}, results in ${directory}`);
const cluster = new SoakCluster(directory);
const close = registerInterruptCleanup(() => cluster.network.close());
const selected = faults.filter(({ name }) => options.faults?.includes(name) ?? true);
const problems = await new Runner(cluster, { ...options, faults: selected }).run().finally(close);
console.log(`${problems.length} problems; see ${join(directory, 'report.md')}`);
process.exit(problems.length === 0 ? 0 : 1);
