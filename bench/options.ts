/** Parses a benchmark's options. On `--help` or an unknown option, prints the options and exits. */
import { type ParseArgsOptionsConfig, parseArgs } from 'node:util';

export function readOptions<const Options extends ParseArgsOptionsConfig>(options: Options) {
  if (process.argv.includes('--help') || process.argv.includes('-h')) {
    console.log(formatOptions(options));
    process.exit(0);
  }
  try {
    const { values } = parseArgs({ options });
    // The help prints a repeatable option's values with commas, so users type them that way.
    for (const [name, value] of Object.entries(values))
      if (Array.isArray(value))
        Object.assign(values, { [name]: value.flatMap((list) => list.split(',')) });
    return values;
  } catch (error) {
    console.error(`${(error as Error).message}\n${formatOptions(options)}`);
    process.exit(2);
  }
}

function formatOptions(options: ParseArgsOptionsConfig): string {
  const lines = Object.entries(options).map(([name, { type, default: defaultValue }]) => {
    if (type === 'boolean') return `  --${name}`;
    return `  --${name} VALUE${defaultValue === undefined ? '' : ` (${defaultValue})`}`;
  });
  return ['Options:', ...lines].join('\n');
}
