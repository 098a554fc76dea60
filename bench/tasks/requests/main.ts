/** `npm run bench -- requests`: the cost of a task beside HyperQueue and the previous release. */
import { readOptions } from '../../options.ts';
import { printFigures } from '../../report.ts';
import { loads } from './loads.ts';
import { measureSeparateRequests, systems } from './separate-requests.ts';

const values = readOptions({
  rounds: { type: 'string', default: '3' },
  requests: { type: 'string', default: '3000' },
  loads: { type: 'string', default: Object.keys(loads).join() },
  contenders: { type: 'string', default: Object.keys(systems).join() },
  json: { type: 'boolean', default: false },
});
const options = {
  rounds: Number(values.rounds),
  requests: Number(values.requests),
  loads: values.loads.split(','),
  systems: values.contenders.split(','),
};
if (
  ![options.rounds, options.requests].every((count) => Number.isInteger(count) && count >= 1) ||
  options.loads.some((name) => !(name in loads)) ||
  options.systems.some((name) => !(name in systems))
) {
  console.error(
    'usage: npm run bench -- requests [--rounds N] [--requests N] [--json]',
    `[--loads ${Object.keys(loads).join()}] [--contenders ${Object.keys(systems).join()}]`,
  );
  process.exit(2);
}
printFigures(await measureSeparateRequests(options), values.json);
process.exit(0);
