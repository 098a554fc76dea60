/**
 * Tracks role and leader changes in the Paxos core, and resets the components that depend on them.
 */
import type { Ballot } from '#protocol/core/ids.ts';
import type { PaxosStatus } from '../paxos/model/contract.ts';
import { LeaseAuthority } from '../sessions/lease-authority.ts';
import type { Components } from './components.ts';
import { EventRecorder } from './event-recorder.ts';
import type { CoordPorts } from './options.ts';

export class LeaderTracker {
  /** Ballot of the leader to which operations are forwarded; undefined until a leader is known. */
  streamBallot: Ballot | undefined;
  /** Elections since the first leader that this process has known. */
  leaderChanges = 0;
  /** Defined while this member leads, as of the last `refresh`. */
  leases: LeaseAuthority | undefined;
  readonly recorder: EventRecorder;
  private role: PaxosStatus['role'] = 'recovering';
  private readonly components: Components;
  private readonly ports: Pick<CoordPorts, 'clock' | 'log'>;

  constructor(components: Components, ports: Pick<CoordPorts, 'clock' | 'log' | 'events'>) {
    this.components = components;
    this.ports = ports;
    this.recorder = new EventRecorder(ports, components.membership);
  }

  /** Reads the core's status and reacts to changes. */
  refresh(): void {
    const { components, ports } = this;
    const status = components.paxos.status();
    const { role, leader, leaderBallot: ballot } = status;
    this.recorder.observeLeader(status);
    if (role !== this.role) {
      ports.log.info('role changed', { role, ballot });
      this.role = role;
    }
    // This member may have been deposed and re-elected since the last refresh.
    const ownBallot = role === 'leading' ? ballot : undefined;
    if (ownBallot !== this.leases?.fence.ballot) this.changeOwnBallot(ownBallot);
    if (leader !== undefined && ballot !== this.streamBallot) {
      ports.log.info('leader known', { leader, ballot });
      if (this.streamBallot !== undefined) this.leaderChanges += 1;
      this.streamBallot = ballot;
      components.ticker.housekeepSoon();
      components.outbox.beginStream(ballot);
    }
  }

  /** Nothing that a leader holds outlives its ballot. The session owners resend their operations. */
  private changeOwnBallot(ballot: Ballot | undefined): void {
    this.leases = ballot === undefined ? undefined : new LeaseAuthority(ballot);
    this.components.expiry.reset(this.ports.clock.monotonicMs());
    this.components.inbox.clear();
    this.components.groupCommit.reset();
  }
}
