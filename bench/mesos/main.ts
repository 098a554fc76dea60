/** `npm run bench -- mesos`: measures the cost of the Mesos HTTP API on real processes. */
import { readOptions } from '../options.ts';
import { type Figure, printFigures } from '../report.ts';
import { measureFrameworks, measureState } from './large-master.ts';
import { measureProcesses, measureTasks } from './tasks.ts';

const measures: Record<string, (rounds: number, tasks: number) => Promise<Figure[]>> = {
  tasks: measureTasks,
  processes: measureProcesses,
  state: measureState,
  frameworks: measureFrameworks,
};
const names = Object.keys(measures);
const values = readOptions({
  rounds: { type: 'string', default: '3' },
  tasks: { type: 'string', default: '3000' },
  only: { type: 'string', multiple: true, default: names },
  json: { type: 'boolean', default: false },
});
const [rounds, tasks] = [Number(values.rounds), Number(values.tasks)];
if (
  values.only.some((name) => !names.includes(name)) ||
  ![rounds, tasks].every((count) => Number.isInteger(count) && count >= 1)
) {
  console.error(
    `usage: npm run bench -- mesos [--rounds N] [--tasks N] [--json] [--only ${names.join('|')}]`,
  );
  process.exit(2);
}

const figures: Figure[] = [];
for (const name of values.only) figures.push(...(await measures[name]!(rounds, tasks)));
printFigures(figures, values.json);
process.exit(0);
