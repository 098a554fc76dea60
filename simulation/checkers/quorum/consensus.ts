/**
 * Checks the rules of Paxos on each message. A broken rule leads to two values in a slot only after
 * several more faults. Majorities are counted here, so that a bug in the product's count shows.
 */

import { isDeepStrictEqual } from 'node:util';
import { bootstrapIdentity } from '#actors/coord/log/identity.ts';
import type { Accept, Promised } from '#actors/coord/paxos/model/messages.ts';
import type { Ballot, DiskId, MemberId, Slot } from '#protocol/core/ids.ts';
import type { Violations } from '../../core/violations.ts';
import type { CoordNode } from '../../nodes/coord.ts';
import { CLUSTER_ID } from '../../nodes/node.ts';
import type { CoordMessage, TrafficListener } from './traffic.ts';

export class ConsensusChecker implements TrafficListener {
  private readonly violations: Violations;
  /** The disks that the bootstrap or any proposed configuration lists. */
  private readonly listedDisks = new Set<DiskId>();
  /** The disks whose promise has reached the candidate. */
  private readonly promises = new Map<Ballot, Set<DiskId>>();
  /** By ballot and slot. */
  private readonly proposals = new Map<string, Accept['value']>();
  /** The slots for which each disk has voted, with the first ballot of each. */
  private readonly votes = new Map<DiskId, Map<Slot, Ballot>>();

  constructor(violations: Violations, initialVoters: number) {
    this.violations = violations;
    const members = Array.from({ length: initialVoters }, (_, index) => (index + 1) as MemberId);
    for (const member of members)
      this.listedDisks.add(bootstrapIdentity({ clusterId: CLUSTER_ID, members }, member).disk);
  }

  sent(sender: CoordNode, message: CoordMessage): void {
    const { type } = message;
    if (type === 'accept') this.checkProposal(message);
    if (type === 'accept' || type === 'heartbeat') this.checkElected(sender, message);
    if (type === 'promise') this.checkPromise(sender, message);
    if (type !== 'promise' && type !== 'accepted' && type !== 'heartbeatAcknowledged') return;
    const { disk, ballot } = message;
    if (!this.listedDisks.has(disk))
      this.report(`${sender.name} sent "${type}" from disk ${disk}, which was never admitted`);
    if (type !== 'accepted') return;
    const votes = this.votes.getOrInsertComputed(disk, () => new Map());
    for (const slot of message.slots) if (!votes.has(slot)) votes.set(slot, ballot);
  }

  received(_: CoordNode, message: CoordMessage): void {
    if (message.type !== 'promise') return;
    const { ballot, disk } = message;
    this.promises.getOrInsertComputed(ballot, () => new Set()).add(disk);
  }

  private checkProposal({ ballot, slot, value }: Accept): void {
    const key = `${ballot} ${slot}`;
    const earlier = this.proposals.get(key);
    if (earlier === undefined) this.proposals.set(key, value);
    else if (!isDeepStrictEqual(earlier, value))
      this.report(`ballot ${ballot} proposed two values for slot ${slot}`);
    if (value.kind === 'configuration')
      for (const { disk } of value.configuration.members) this.listedDisks.add(disk);
  }

  private checkElected(
    { name, process }: CoordNode,
    { from, ballot }: { from: MemberId; ballot: Ballot },
  ): void {
    const status = process.actor?.status();
    if (status?.role !== 'leading' || status.leaderBallot !== ballot) return;
    const { members } = status.configuration;
    const promised = members.filter(
      ({ id, disk }) => id === from || this.promises.get(ballot)?.has(disk),
    );
    if (promised.length <= members.length / 2)
      this.report(
        `${name} leads ballot ${ballot} with promises from ${promised.length} of ${members.length} voters`,
      );
  }

  private checkPromise(
    sender: CoordNode,
    { disk, ballot, after, upTo, last, entries }: Promised,
  ): void {
    // Rot in the last batch looks like a torn write, so the disk keeps its id without that vote.
    if (sender.disk.hasRotted) return;
    const reported = new Set(entries.map(({ slot }) => slot));
    for (const [slot, voted] of this.votes.get(disk) ?? [])
      if (voted < ballot && slot > after && (last || slot <= upTo) && !reported.has(slot))
        this.report(
          `the promise of ${sender.name} for ballot ${ballot} omits its vote in slot ${slot}`,
        );
  }

  private report(text: string): void {
    this.violations.report('consensus-rules', text);
  }
}
