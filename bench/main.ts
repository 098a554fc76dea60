/** `npm run bench -- NAME [OPTIONS]` runs one benchmark. Without a name, it lists them. */
import { join } from 'node:path';
import { benchmarks } from './benchmarks.ts';

const [name, ...options] = process.argv.slice(2);
const benchmark = benchmarks.find((each) => each.name === name);

if (benchmark !== undefined) {
  // A new process image, so that the benchmark sees only its own arguments and Node options.
  const nodeOptions = [process.env.NODE_OPTIONS, benchmark.nodeOptions].filter(Boolean).join(' ');
  process.execve!(
    process.execPath,
    [process.execPath, join(import.meta.dirname, benchmark.file), ...options],
    { ...process.env, NODE_OPTIONS: nodeOptions },
  );
} else if (name === undefined || name === '--help' || name === '-h') console.log(formatUsage());
else {
  console.error(`There is no benchmark "${name}".\n\n${formatUsage()}`);
  process.exitCode = 2;
}

function formatUsage(): string {
  const width = Math.max(...benchmarks.map(({ name }) => name.length));
  return [
    'usage: npm run bench -- NAME [OPTIONS]',
    '',
    ...benchmarks.map(({ name, measures }) => `  ${name.padEnd(width)}  ${measures}`),
    '',
    '"npm run bench -- NAME --help" lists the options. docs/performance.md has the results.',
  ].join('\n');
}
