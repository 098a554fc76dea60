/**
 * Tracks role and leader changes in the Paxos core, and resets the components that depend on them.
 */
import type { Ballot } from '#protocol/core/ids.ts';
import type { PaxosStatus } from '../paxos/model/contract.ts';
import type { Components } from './components.ts';
import type { CoordPorts } from './options.ts';

export class LeaderTracker {
  /** Ballot of the leader to which operations are forwarded; undefined until a leader is known. */
  streamBallot: Ballot | undefined;
  /** Elections since the first leader that this process has known. */
  leaderChanges = 0;
  private role: PaxosStatus['role'] = 'recovering';
  private readonly components: Components;
  private readonly ports: Pick<CoordPorts, 'clock' | 'log'>;

  constructor(components: Components, ports: Pick<CoordPorts, 'clock' | 'log'>) {
    this.components = components;
    this.ports = ports;
  }

  /** As of the last `refresh`. */
  get isLeading(): boolean {
    return this.role === 'leading';
  }

  /** Reads the core's status and reacts to changes. */
  refresh(): void {
    const { components, ports } = this;
    const { role, leader, leaderBallot: ballot } = components.paxos.status();
    if (role !== this.role) {
      ports.log.info('role changed', { role, ballot });
      if (this.isLeading) this.dropProposals();
      this.role = role;
      if (this.isLeading) this.onElected();
    }
    if (leader !== undefined && ballot !== this.streamBallot) {
      ports.log.info('leader known', { leader, ballot });
      // This member may have been deposed and re-elected since the last refresh.
      if (this.isLeading) this.onElected();
      if (this.streamBallot !== undefined) this.leaderChanges += 1;
      this.streamBallot = ballot;
      components.ticker.housekeepSoon();
      components.outbox.beginStream(ballot);
    }
  }

  private onElected(): void {
    this.dropProposals();
    this.components.expiry.reset(this.ports.clock.monotonicMs());
  }

  /** The session owners resend the dropped operations. */
  private dropProposals(): void {
    this.components.inbox.clear();
    this.components.groupCommit.reset();
  }
}
