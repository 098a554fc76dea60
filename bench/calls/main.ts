/** `npm run bench -- calls`: calls of functions, beside BullMQ on Redis. */
import { readOptions } from '../options.ts';
import { type Figure, printFigures } from '../report.ts';
import { compare, comparisons } from './comparison.ts';
import { measureBacklog, measureEndurance, measureNeighbours } from './endurance.ts';

const values = readOptions({
  only: {
    type: 'string',
    multiple: true,
    default: [...comparisons, 'neighbours', 'backlog', 'endurance'],
  },
  rounds: { type: 'string', default: '5' },
  calls: { type: 'string', default: '20000' },
  backlog: { type: 'string', default: '1000000' },
  seconds: { type: 'string', default: '600' },
  json: { type: 'boolean', default: false },
});
const rounds = Number(values.rounds);
const measurements = new Map<string, () => Promise<Figure[]>>([
  ...comparisons.map((name) => [name, () => compare(name, rounds, Number(values.calls))] as const),
  ['neighbours', () => measureNeighbours(rounds)],
  ['backlog', () => measureBacklog(Number(values.backlog))],
  ['endurance', () => measureEndurance(Number(values.seconds))],
]);
const unknown = values.only.find((name) => !measurements.has(name));
if (unknown !== undefined) {
  console.error(
    `--only: there is no load "${unknown}": choose from ${[...measurements.keys()].join(', ')}`,
  );
  process.exit(2);
}

const figures: Figure[] = [];
for (const name of values.only) {
  console.error(`${name} …`);
  figures.push(...(await measurements.get(name)!()));
}
printFigures(figures, values.json);
process.exit(0);
