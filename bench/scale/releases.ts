/** Runs a benchmark on this checkout and the previous release, and prints the figures side by side. */
import { cpSync } from 'node:fs';
import { join } from 'node:path';
import { buildEarlierRelease, PREVIOUS_RELEASE } from '#tests/operations/releases/build.ts';
import { type Figure, printFigures } from '../report.ts';
import { MeasuredCluster } from './measured-cluster.ts';

export const releaseOptions = {
  /** `this`, or the number of the previous release, measures only one release. */
  release: { type: 'string', default: 'both' },
  /** Keeps the logs of all processes in this directory. */
  logs: { type: 'string' },
  json: { type: 'boolean', default: false },
} as const;

/** `measure` gets a new cluster for each release, and must return the same rows for both. */
export async function compareReleases(
  options: { release: string; logs?: string | undefined; json: boolean },
  measure: (cluster: MeasuredCluster) => Promise<Figure[]>,
): Promise<void> {
  if (!['both', 'this', PREVIOUS_RELEASE].includes(options.release))
    throw new Error(
      `--release: expected both, this or ${PREVIOUS_RELEASE} (given: ${options.release})`,
    );
  const results: Figure[][] = [];
  for (const name of options.release === 'both' ? ['this', PREVIOUS_RELEASE] : [options.release]) {
    console.error(`measuring ${name === 'this' ? 'this checkout' : name}`);
    const cluster = await MeasuredCluster.start(
      name === 'this'
        ? join(import.meta.dirname, '../..')
        : (await buildEarlierRelease(PREVIOUS_RELEASE)).installation,
    );
    try {
      results.push(await measure(cluster));
    } finally {
      if (options.logs !== undefined)
        cpSync(cluster.data.resolve('logs'), join(options.logs, name), { recursive: true });
      await cluster.stop();
    }
  }
  const [ours = [], theirs] = results;
  printFigures(
    ours.map((figure, row) => ({
      ...figure,
      ...(theirs && { peers: { [PREVIOUS_RELEASE]: theirs[row]!.values } }),
    })),
    options.json,
  );
}
