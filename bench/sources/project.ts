/** Writes a project of text that compresses about as well as code, to a third. */
import { randomBytes, randomInt } from 'node:crypto';
import { mkdirSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';

const AVERAGE_FILE_BYTES = 15_000;
const WORDS = Array.from({ length: 2_000 }, () =>
  randomBytes(randomInt(1, 8)).toString('base64url'),
);

/** Ten files share a directory, and ten directories a parent. */
export function getFilePath(index: number): string {
  return `src/area${Math.floor(index / 100)}/part${Math.floor(index / 10) % 10}/file${index}.ts`;
}

/** No two projects share a file. Returns their size. */
export function writeProject(directory: string, files: number): number {
  let total = 0;
  for (let index = 0; index < files; index++) {
    // Most files are small, and a few are large.
    const bytes = -AVERAGE_FILE_BYTES * Math.log((((index * 37) % 100) + 0.5) / 100);
    let text = '';
    while (text.length < bytes) text += `  const ${pickWord()} = ${pickWord()}(${pickWord()});\n`;
    const path = join(directory, getFilePath(index));
    mkdirSync(dirname(path), { recursive: true });
    writeFileSync(path, text);
    total += text.length;
  }
  return total;
}

function pickWord(): string {
  return WORDS[Math.floor(WORDS.length * Math.random() ** 2)]!;
}
