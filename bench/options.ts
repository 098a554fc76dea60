/** The options of a bench. `--help`, or one that it does not have, lists them and ends the process. */
import { type ParseArgsOptionsConfig, parseArgs } from 'node:util';

export function readOptions<const Options extends ParseArgsOptionsConfig>(options: Options) {
  if (process.argv.includes('--help') || process.argv.includes('-h')) {
    console.log(listOf(options));
    process.exit(0);
  }
  try {
    return parseArgs({ options }).values;
  } catch (error) {
    console.error(`${(error as Error).message}\n${listOf(options)}`);
    process.exit(2);
  }
}

function listOf(options: ParseArgsOptionsConfig): string {
  const lines = Object.entries(options).map(([name, { type, default: usual }]) => {
    if (type === 'boolean') return `  --${name}`;
    return `  --${name} VALUE${usual === undefined ? '' : ` (${usual})`}`;
  });
  return ['Options:', ...lines].join('\n');
}
