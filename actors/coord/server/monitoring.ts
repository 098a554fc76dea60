/** A coord's health and consensus metrics. Both use only what it already knows, so an idle quorum stays quiescent. */
import { treePaths } from '#protocol/znodes/paths.ts';
import type { Probes } from '../../shared/http/probes.ts';
import { createGauge, type SingleMetric } from '../../shared/prometheus.ts';
import type { ZnodeState } from '../znodes/model/contract.ts';
import type { Components } from './components.ts';

type Monitored = Pick<Components, 'paxos' | 'membership' | 'nats'>;

export function createProbes({ paxos, membership, nats }: Monitored): Probes {
  return {
    findOutage: () => (nats.isSubscribed ? undefined : 'NO_QUORUM'),
    findProblems(done) {
      const isComplete =
        membership.countLiveVoters() === paxos.status().configuration.members.length;
      done(isComplete ? [] : [{ status: 'degraded', code: 'COORD_FAILED' }]);
    },
  };
}

export function collectCoordMetrics(
  { paxos, membership, nats }: Monitored,
  tree: ZnodeState,
  leaderChanges: number,
): SingleMetric[] {
  const { role, configuration, decidedUpTo } = paxos.status();
  return [
    createGauge(
      'mesozoo_coord_serving',
      Number(nats.isSubscribed),
      '1 if this coord is in a quorum and serves clients',
    ),
    createGauge('mesozoo_coord_leading', Number(role === 'leading'), '1 on the leading coord'),
    createGauge('mesozoo_coord_voters', configuration.members.length, 'Configured voting members'),
    createGauge(
      'mesozoo_coord_live_voters',
      membership.countLiveVoters(),
      'Members that this coord hears from and that can vote, including itself',
    ),
    createGauge(
      'mesozoo_coord_lag_slots',
      Math.max(0, decidedUpTo - tree.slot, membership.highestStoredSlot - tree.slot),
      'Decided log slots that this coord knows of and has not applied',
    ),
    createGauge(
      'mesozoo_last_backup_timestamp_seconds',
      (tree.exists(treePaths.lastBackup)?.mtimeMs ?? 0) / 1000,
      'When the last backup was saved; 0 if none was',
    ),
    {
      name: 'mesozoo_coord_leader_changes_total',
      kind: 'counter',
      value: leaderChanges,
      help: 'Elections that this coord has seen after its first leader',
    },
  ];
}
