/** Starts and stops coords to match `coords.json`, which `mesozoo coord` writes. */

import { getTrustedClock } from '#actors/core/retention-clock.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { systemClock } from '#runtime/basics/clock.ts';
import type { DataDirectory } from '../config/data-directory.ts';
import { deleteRemovedCoords } from '../coords/removed.ts';
import type { Reporter } from '../core/reporter.ts';
import type { Cluster } from './cluster.ts';

const SWEEP_INTERVAL_MS = 60_000;

export interface WatchCoordsDeps {
  readonly data: DataDirectory;
  readonly cluster: Cluster;
  readonly reporter: Reporter;
  readonly host: { onCoordsChanged(): void };
  readonly stopping: AbortSignal;
}

export function watchCoords({ data, cluster, reporter, host, stopping }: WatchCoordsDeps): void {
  let lastRun = Promise.resolve();
  let reportedError = '';
  const reconcile = async () => {
    if (stopping.aborted) return;
    try {
      await cluster.reconcileCoords(data.readCoords().present);
      host.onCoordsChanged();
    } catch (error) {
      if (!(error instanceof MesozooError)) throw error;
      if (reportedError !== error.message) reporter.warn(error.message);
      reportedError = error.message;
    }
  };
  const enqueue = () => {
    lastRun = lastRun.then(reconcile);
  };
  data.onCoordsChanged(enqueue);
  enqueue();
  const trustedClock = getTrustedClock({ clock: systemClock });
  // After a failure the marker remains, so the next sweep tries again.
  const sweep = () => deleteRemovedCoords(data, trustedClock.nowMs()).catch(() => undefined);
  setInterval(sweep, SWEEP_INTERVAL_MS).unref();
}
