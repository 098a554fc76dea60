/** Starts and stops coords to match `coords.json`, which `mesozoo coord` writes. */
import { MesozooError } from '#protocol/core/errors.ts';
import type { DataDirectory } from '../config/data-directory.ts';
import type { Reporter } from '../core/reporter.ts';
import type { Cluster } from './cluster.ts';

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
      if (reportedError !== error.message) reporter.error(error.message);
      reportedError = error.message;
    }
  };
  const enqueue = () => {
    lastRun = lastRun.then(reconcile);
  };
  data.onCoordsChanged(enqueue);
  enqueue();
}
