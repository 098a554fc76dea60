/**
 * `npm run bench -- agent`: measures an agent's cost of starting, monitoring and recovering tasks.
 */

import { formatCapabilities } from '#actors/agent/model/capabilities.ts';
import { ProcessFixture } from '#tests/limits/process-fixture.ts';
import { readOptions } from '../options.ts';
import { type Figure, printFigures } from '../report.ts';
import { measureContainers } from './containers.ts';
import { measureRunning } from './running.ts';
import { measureStarts } from './starts.ts';

const measures: Record<string, (rounds: number, tasks: number) => Promise<Figure[]>> = {
  starts: measureStarts,
  containers: measureContainers,
  running: measureRunning,
};
const names = Object.keys(measures);
const values = readOptions({
  rounds: { type: 'string', default: '3' },
  tasks: { type: 'string', default: '1000' },
  only: { type: 'string', multiple: true, default: names },
  json: { type: 'boolean', default: false },
});
const [rounds, tasks] = [Number(values.rounds), Number(values.tasks)];
if (
  values.only.some((name) => !names.includes(name)) ||
  ![rounds, tasks].every((count) => Number.isInteger(count) && count >= 1)
) {
  console.error(
    `usage: npm run bench -- agent [--rounds N] [--tasks N] [--json] [--only ${names.join('|')}]`,
  );
  process.exit(2);
}

const fixture = new ProcessFixture();
console.error(`An agent here ${formatCapabilities(fixture.cgroups.getCapabilities())}`);
await fixture.close();
const figures: Figure[] = [];
for (const name of values.only) figures.push(...(await measures[name]!(rounds, tasks)));
printFigures(figures, values.json);
process.exit(0);
