/**
 * Reads and writes the cases. An entry is a line `=== NAME`, a text, a line `---`, and an output.
 * In cases/, the text is a bash script and the output is Slurm's. In differences.txt, the text is
 * the reason for a deliberate difference, and the output is mesozoo's.
 */
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { basename, join } from 'node:path';

export interface Entry {
  readonly name: string;
  readonly text: string;
  readonly output: string;
}

export interface Case extends Entry {
  readonly path: string;
  /** The case needs an otherwise idle cluster. */
  readonly runsAlone: boolean;
}

export const DIFFERENCES_PATH = join(import.meta.dirname, 'differences.txt');
const CASES_DIRECTORY = join(import.meta.dirname, 'cases');

export function readCases(): Case[] {
  return readdirSync(CASES_DIRECTORY).flatMap((file) => {
    const path = join(CASES_DIRECTORY, file);
    const runsAlone = basename(file, '.txt') === 'idle-cluster';
    return readEntries(path).map((entry) => ({ ...entry, path, runsAlone }));
  });
}

export function readEntries(path: string): Entry[] {
  const [, ...entries] = readFileSync(path, 'utf8').split(/^=== /m);
  return entries.map((entry) => {
    const [head = '', output = ''] = entry.split(/^---\n(.*)/ms);
    const [name = '', text = ''] = head.split(/\n(.*)/s);
    return { name, text: text.trimEnd(), output: output.trimEnd() };
  });
}

export function writeEntries(path: string, entries: readonly Entry[]): void {
  const texts = entries.map(({ name, text, output }) =>
    `=== ${name}\n${text}\n---\n${output}`.trimEnd(),
  );
  writeFileSync(path, `${texts.join('\n\n')}\n`);
}
