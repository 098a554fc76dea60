/**
 * Workload that adds the non-voting coords as observers by reconfiguration, and waits until all
 * members know them.
 */
import { encodePeerMessage } from '#actors/coord/peers/peer-messages.ts';
import type { MemberId, Slot } from '#protocol/core/ids.ts';
import { createSubjects } from '#protocol/nats/subjects.ts';
import { Lifetime } from '../../core/lifetime.ts';
import { SimulatedConnection } from '../../network/connection.ts';
import { type CoordNode, getCoordStatus } from '../../nodes/coord.ts';
import { CLUSTER, CLUSTER_ID } from '../../nodes/node.ts';
import type { World } from '../../world/world.ts';
import type { Workload } from '../workload.ts';

const RETRY_INTERVAL_US = 500_000;

export interface ObserversWorkloadOptions {
  readonly world: World;
  readonly members: readonly CoordNode[];
  /** Their member ids follow those of the voters. */
  readonly observers: readonly CoordNode[];
}

export class ObserversWorkload implements Workload {
  private readonly options: ObserversWorkloadOptions;
  private readonly connection: SimulatedConnection;
  private readonly observerIds: readonly number[];
  private requestCount = 0;

  constructor(options: ObserversWorkloadOptions) {
    const { world, members, observers } = options;
    this.options = options;
    this.observerIds = observers.map((_, index) => members.length + index + 1);
    this.connection = new SimulatedConnection(world.server, new Lifetime('operator'), {
      node: 'operator',
      inbox: '_INBOX.operator',
    });
    this.scheduleRequest();
  }

  stopIssuing(): void {
    // This workload makes only one change.
  }

  probe(): void {
    // The request is retried by a timer until it succeeds.
  }

  isDone(): boolean {
    const named = this.options.members.map((node) => getCoordStatus(node)?.observers);
    return named.every((observers) => String(observers) === String(this.observerIds));
  }

  describeIncomplete(): string {
    return `all members knowing the observers ${this.observerIds}`;
  }

  check(): void {
    // The log oracle checks observers like any other member.
  }

  private scheduleRequest(): void {
    this.options.world.scheduler.after(RETRY_INTERVAL_US, () => {
      if (this.isDone()) return;
      this.requestReconfig();
      this.scheduleRequest();
    });
  }

  /** Sends the leader a reconfig request as a member would forward it, and ignores the reply. */
  private requestReconfig(): void {
    const leader = this.options.members.findIndex(
      (node) => getCoordStatus(node)?.role === 'leading',
    );
    if (leader === -1) return;
    this.requestCount += 1;
    const joining = this.observerIds
      .map((id) => `server.${id}=h:2888:3888:observer;h${id}:2181`)
      .join();
    const message = encodePeerMessage({
      type: 'reconfigRequest',
      from: this.observerIds[0] as MemberId,
      request: `o${this.requestCount}`,
      joining,
      leaving: null,
      newMembers: null,
      version: -1,
      after: 0 as Slot,
      identities: [{ scheme: 'super', id: '' }],
    });
    const subject = createSubjects(CLUSTER).quorumMember((leader + 1) as MemberId);
    this.connection.publish(subject, message, { sender: `${CLUSTER_ID}//operator` });
  }
}
