/**
 * `npm run bench -- general`: runs the general benchmarks and prints the median and range of the
 * rounds. Starts its own clusters on this host as `npm start` does, with `fdatasync` enabled.
 */

import { readOptions } from '../options.ts';
import { printFigures } from '../report.ts';
import { measureFailover } from './failover.ts';
import { measureInspectedTransition } from './inspected-transition.ts';
import { measureInspection } from './inspection.ts';
import { measureInspectorUi } from './inspector-ui.ts';
import { measureOwners } from './owners.ts';
import { measureStart } from './start.ts';
import { measureTasks } from './tasks.ts';
import { measureZnodes } from './znodes.ts';

const values = readOptions({
  rounds: { type: 'string', default: '3' },
  seconds: { type: 'string', default: '8' },
  only: { type: 'string', multiple: true },
  json: { type: 'boolean', default: false },
});
const rounds = Number(values.rounds);
const seconds = Number(values.seconds);
const measures = {
  znodes: () => measureZnodes({ rounds, seconds }),
  tasks: () => measureTasks({ rounds, tasks: seconds * 1000 }),
  owners: () => measureOwners({ rounds, tasks: seconds * 1000 }),
  start: () => measureStart({ rounds }),
  failover: () => measureFailover({ rounds }),
  transition: () => measureInspectedTransition({ rounds }),
  inspection: () => measureInspection({ rounds, tasks: seconds * 1000 }),
  ui: () => measureInspectorUi({ rounds, seconds }),
} as const;

const unknown = values.only?.find((name) => !(name in measures));
if (unknown !== undefined || !(rounds >= 1) || !(seconds >= 1)) {
  console.error(
    `usage: npm run bench -- general [--rounds N] [--seconds N] [--json] [--only ${Object.keys(measures).join('|')}]`,
  );
  process.exit(2);
}
const figures = [];
for (const [name, measure] of Object.entries(measures)) {
  if (values.only !== undefined && !values.only.includes(name)) continue;
  figures.push(...(await measure()));
}
printFigures(figures, values.json);
process.exit(0);
