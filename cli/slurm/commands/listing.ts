/** What squeue and sinfo share: options from variables, repetition, and the line with the time. */
import { setTimeout as pause } from 'node:timers/promises';
import { formatStrftime } from '../../format/strftime.ts';
import { failUsage, type SlurmContext } from '../command.ts';
import { wantsDocument } from '../fields/documents.ts';
import { Options } from '../getopt.ts';
import { count } from '../values.ts';

/** Adds the options that variables set, unless the command line has them. Keyed by variable. */
export function addVariables(
  { platform: { env } }: SlurmContext,
  options: Options,
  optionsByVariable: Readonly<Record<string, string>>,
): Options {
  if (options.has('format') && options.has('Format'))
    failUsage('-O (--Format) is incompatible with -o (--format)');
  const added = Object.entries(optionsByVariable).flatMap(([variable, name]) => {
    const isOverridden = /^format$/i.test(name)
      ? options.last('format', 'Format', 'long', 'start', 'summarize')
      : options.has(name);
    return env[variable] && !isOverridden ? [{ name, value: env[variable] }] : [];
  });
  return new Options([...added, ...options.all]);
}

/** Prints the lines once, or forever with `--iterate`. */
export async function printListing(
  call: SlurmContext,
  options: Options,
  list: () => Promise<string[]>,
): Promise<void> {
  const seconds = options.read('iterate', count);
  // Scripts rely on skipping the line with the time.
  const hasTime =
    options.last('long', 'iterate') && !options.has('noheader') && !wantsDocument(options);
  for (;;) {
    const lines = await list();
    call.print(hasTime ? [formatStrftime('%a %b %d %T %Y', Date.now()), ...lines] : lines);
    if (seconds === undefined) return;
    call.print(['']);
    await pause(seconds * 1000);
  }
}
