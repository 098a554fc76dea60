/** Who leads, as this member last saw it in its Paxos core; and what its parts begin again when that changes. */
import type { Ballot } from '../../../protocol/core/ids.ts';
import type { CoordPorts } from '../options.ts';
import type { PaxosStatus } from '../paxos/contract.ts';
import type { Components } from '../server/components.ts';

export class Leadership {
  /** Of the leader to whom this member's operations go; undefined until one is known. */
  streamBallot: Ballot | undefined;
  private role: PaxosStatus['role'] = 'recovering';
  private readonly deps: Components;
  private readonly ports: Pick<CoordPorts, 'clock' | 'log'>;

  constructor(deps: Components, ports: Pick<CoordPorts, 'clock' | 'log'>) {
    this.deps = deps;
    this.ports = ports;
  }

  /** At the last look. */
  get isLeading(): boolean {
    return this.role === 'leading';
  }

  /** Looks. */
  follow(): void {
    const { deps, ports } = this;
    const { role, leader, leaderBallot: ballot } = deps.paxos.status();
    if (role !== this.role) {
      ports.log.info('role changed', { role, ballot });
      if (this.isLeading) this.dropProposals();
      this.role = role;
      if (this.isLeading) this.beginToLead();
    }
    if (leader !== undefined && ballot !== this.streamBallot) {
      ports.log.info('leader known', { leader, ballot });
      // This member may have been deposed and elected again between two looks.
      if (this.isLeading) this.beginToLead();
      this.streamBallot = ballot;
      deps.tempo.housekeepSoon();
      deps.outbox.beginStream(ballot);
    }
  }

  private beginToLead(): void {
    this.dropProposals();
    this.deps.expiry.begin(this.ports.clock.monotonicMs());
  }

  /** What waits is sent again by those who hold it. */
  private dropProposals(): void {
    this.deps.inbox.clear();
    this.deps.proposals.reset();
  }
}
