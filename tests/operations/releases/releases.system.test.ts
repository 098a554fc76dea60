/** Opens the recordings of every release, compares their contents, and runs their waiting work. */
import { existsSync } from 'node:fs';
import { availableParallelism } from 'node:os';
import { resolve } from 'node:path';
import { expect, test, vi } from 'vitest';
import { releaseVersion } from '#runtime/process/version.ts';
import { isLong } from '#tests/long-form.ts';
import { EARLIER_RELEASES } from './build.ts';
import { checkCluster } from './checks.ts';
import { COMPOSE_UP, CREATE_VOLUMES, MAINTENANCE } from './compose.ts';
import { IsolatedHost, PASSPHRASE, UP } from './host.ts';
import { getRecordingPath, KINDS, type Kind, unpackRecording } from './recordings.ts';

const root = resolve(import.meta.dirname, '../../..');
const RESTORE = `backup restore backup ${PASSPHRASE}`;
const RESTORE_AND_UP = `mkdir -m 711 .mesozoo; mesozoo ${RESTORE} --coords 1; ${UP} --masters 1`;
const OPEN: Readonly<Record<Kind, string>> = {
  stopped: UP,
  killed: UP,
  unfinalized: UP,
  backup: RESTORE_AND_UP,
  'unfinalized-backup': RESTORE_AND_UP,
  compose: COMPOSE_UP,
  'compose-backup': `${CREATE_VOLUMES}; ${MAINTENANCE} ${RESTORE}; ${COMPOSE_UP}`,
};

/** A minor release is recorded before it is published. A patch release has the formats of its minor one. */
const minor = releaseVersion.replace(/\.\d+$/, '.0');
const releases = [...new Set([...EARLIER_RELEASES, ...(minor.endsWith('-dev') ? [] : [minor])])];
const all = releases.flatMap((release, index) =>
  KINDS.filter((kind) => index > 0 || !kind.startsWith('unfinalized')).map((kind) => ({
    release,
    kind,
  })),
);
/** The latest unfinalized directory has the contents of every release. */
const short = all.filter(
  ({ release, kind }) =>
    kind === 'killed' ||
    kind === 'backup' ||
    (kind === 'compose' && release === releases[0]) ||
    (kind === 'unfinalized' && release === releases.at(-1)),
);

test('every release has its recordings', () => {
  const paths = all.map(({ release, kind }) => getRecordingPath(release, kind));
  expect(paths.filter((path) => !existsSync(path))).toEqual([]);
  const [major, next] = releaseVersion.split('.');
  if (Number(next) > 0) expect(releases).toContain(`${major}.${Number(next) - 1}.0`);
});

// Each case has a cluster of its own.
vi.setConfig({ maxConcurrency: availableParallelism() });
test.concurrent.for(isLong ? all : short)(
  '$release: $kind opens whole',
  { timeout: 1_200_000 },
  async ({ release, kind }, { onTestFinished }) => {
    const host = new IsolatedHost();
    onTestFinished(() => host.close());
    const recorded = unpackRecording(release, kind, host.directory);
    const openedAtMs = Date.now();
    await host.boot(root);
    await host.run(OPEN[kind]);
    const isRestored = kind.endsWith('backup');
    const maintenance = kind.startsWith('compose') ? MAINTENANCE : undefined;
    await checkCluster({ run: host.run, openedAtMs, isRestored, maintenance }, recorded);
  },
);
