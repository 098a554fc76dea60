/** Turns a table of parsers into tests. See README.md. */
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { getHeapStatistics } from 'node:v8';
import { createContext, Script } from 'node:vm';
import * as fc from 'fast-check';
import { afterAll, test } from 'vitest';
import { type ErrorCode, MesozooError } from '#protocol/core/errors.ts';
import { isLong } from '../long-form.ts';
import { mutated } from './mutations.ts';

export interface Target {
  /** Valid inputs. An object stands for its JSON. */
  readonly samples: readonly (Uint8Array | string | object)[];
  /** May be asynchronous. Adds the format's checksums, if the samples are what they protect. */
  parse(bytes: Buffer, sampleIndex: number): unknown;
  /** Any other exception is a bug. */
  readonly errors?: readonly (ErrorCode | (new (message: string) => Error))[];
  /** The number of inputs in `npm test`. */
  readonly runs?: number;
}

const LONG_FACTOR = 20;
const HANG_MS = 30_000;
const ALLOCATION_BYTES_MAX = 128 * 1024 ** 2;
/** Only `vm` can interrupt an endless loop. */
const [script, context] = [new Script('parse(bytes, index)'), createContext()];

export function fuzz(targets: Readonly<Record<string, Target>>): void {
  // Each input has its own timeout, so a target needs none that depends on the number of runs.
  for (const [name, target] of Object.entries(targets))
    test(name, { timeout: 0 }, () => fuzzTarget(target));
}

export async function fuzzTarget({ samples, parse, errors = [], runs = 80 }: Target) {
  const valid = samples.map(toBuffer);
  const parseMutated = async ([bytes, index]: readonly [Buffer, number]) => {
    const before = countUsedBytes();
    try {
      await script.runInContext(Object.assign(context, { parse, bytes, index }), {
        timeout: HANG_MS,
      });
    } catch (error) {
      const kind = error instanceof MesozooError ? error.code : (error as Error).constructor;
      if (!errors.some((allowed) => allowed === kind)) throw error;
    }
    const allocated = countUsedBytes() - before;
    if (allocated > ALLOCATION_BYTES_MAX) throw new Error(`the parser took ${allocated} bytes`);
  };
  await fc.assert(fc.property(mutated(valid), parseMutated), {
    numRuns: isLong ? LONG_FACTOR * runs : runs,
    endOnFailure: true,
    plugins: [fc.timeout(HANG_MS), fc.defaultReporter({ includeErrorInReport: true })],
  });
  // Last, to show also that no input has broken the parser for later ones.
  for (const [index, bytes] of valid.entries()) await parse(bytes, index);
}

function toBuffer(sample: Target['samples'][number]): Buffer {
  const isRaw = typeof sample === 'string' || sample instanceof Uint8Array;
  return Buffer.from(isRaw ? sample : JSON.stringify(sample));
}

function countUsedBytes(): number {
  const { used_heap_size, external_memory } = getHeapStatistics();
  return used_heap_size + external_memory;
}

/** For parsers that take a path. The directory lasts until the test file ends. */
export function createScratchDirectory() {
  const directory = mkdtempSync(join(tmpdir(), 'mesozoo-fuzz-'));
  afterAll(() => rmSync(directory, { recursive: true }));
  const write = (name: string, content: Uint8Array | string): string => {
    const path = join(directory, name);
    mkdirSync(dirname(path), { recursive: true });
    // ext4 flushes a file that is truncated and written again.
    rmSync(path, { force: true });
    writeFileSync(path, content);
    return path;
  };
  return { directory, write };
}
