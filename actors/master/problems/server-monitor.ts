/** Watches the coords and the standby masters, which report nothing to the leader by themselves. */
import { type CoordReport, listCoordProblems } from '#protocol/cluster/health.ts';
import type { HostSummary } from '#protocol/cluster/host-api.ts';
import type { Problem } from '#protocol/cluster/problems.ts';
import { treePaths } from '#protocol/znodes/paths.ts';
import type { CoordClient } from '../../client/contract.ts';
import { CoordStatusCollector, type CoordStatusDeps } from '../../shared/coord-status.ts';

/** A coord answers from its memory, so a query does not wake a quiescent quorum. */
const QUERY_INTERVAL_MS = 10_000;
const QUERY_TIMEOUT_MS = 3_000;

interface ServerMonitorDeps extends Omit<CoordStatusDeps, 'gatherMs'> {
  readonly client: CoordClient;
  readonly epoch: number;
}

export class ServerMonitor {
  private coords: readonly CoordReport[] = [];
  /** The number of masters in the election. Undefined until we have read it. */
  private masterCount: number | undefined;

  /** Begins to watch. The end of the leadership cancels the timers and the watch. */
  constructor(deps: ServerMonitorDeps) {
    const options = { ...deps, gatherMs: QUERY_TIMEOUT_MS, endsEarly: true };
    const collector = new CoordStatusCollector(options, `monitor-${deps.epoch}`);
    const query = () =>
      collector.query((coords) => {
        // If nobody answers, we are cut off ourselves, which is no sign that a coord has recovered.
        if (coords.length > 0) this.coords = coords;
        deps.clock.after(QUERY_INTERVAL_MS, query);
      });
    // The servers of a cluster start together, and the others may be a little later than we are.
    deps.clock.after(QUERY_TIMEOUT_MS, () => {
      query();
      deps.client.follow('children', treePaths.masters, (answer) => {
        if (!answer.ok || answer.value.kind !== 'children') return;
        const { children } = answer.value;
        this.masterCount = children.filter((one) => one.startsWith(treePaths.masterPrefix)).length;
      });
    });
  }

  *listProblems(hosts: readonly HostSummary[]): Generator<Problem> {
    yield* listCoordProblems(this.coords, true);
    const withMasters = hosts.filter(({ masters, state }) => masters > 0 && state !== 'leaving');
    const expected = withMasters.reduce((sum, { masters }) => sum + masters, 0);
    if (this.masterCount === undefined || this.masterCount >= expected) return;
    yield {
      code: 'MASTER_MISSING',
      severity: 'warning',
      object: 'masters',
      message: `a standby master is missing, which leaves ${this.masterCount} of ${expected} masters`,
      remedy:
        'compare the masters and hosts in "mesozoo status", and run "mesozoo doctor" on the host that lacks one',
    };
  }
}
