/** Reads a mutant from the output of `git diff`. */
import { type Edit, type Mutant, MutantError } from './mutant.ts';

/** Each hunk becomes one edit. Line numbers are ignored, so its context must make it unique. */
export function parsePatch(name: string, patch: string): Mutant {
  const edits: Edit[] = [];
  for (const section of patch.split(/^--- .*\n\+\+\+ (?:b\/)?/m).slice(1)) {
    const [header, ...hunks] = section.split(/^@@ .*\n/m);
    const file = header!.split(/\s/)[0]!;
    for (const hunk of hunks)
      edits.push({ file, find: readSide(hunk, '-'), replace: readSide(hunk, '+') });
  }
  if (edits.length === 0)
    throw new MutantError(name, 'the file has no hunk; create it with "git diff"');
  return { name, description: 'A bug from a patch file.', edits };
}

function readSide(hunk: string, sign: '-' | '+'): string {
  return hunk
    .split('\n')
    .filter((line) => line.startsWith(' ') || line.startsWith(sign))
    .map((line) => line.slice(1))
    .join('\n');
}
