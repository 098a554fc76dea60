/**
 * Posts the loss of the quorum to the webhook. No leader can store that problem, and the leader may
 * be lost too, so every master keeps a copy of the URL, and posts what it sees itself
 * (docs/design/masters.md#a-lost-quorum).
 */
import { muteRecord } from '#protocol/cluster/alert-api.ts';
import type { Problem } from '#protocol/cluster/problems.ts';
import { formatDuration } from '#protocol/core/format.ts';
import { treePaths } from '#protocol/znodes/paths.ts';
import type { CoordClient } from '../../client/contract.ts';
import { SharedConfig } from '../../client/recipes/shared-config.ts';
import { leaseRemainingMs } from '../../client/session/lease.ts';
import { TreeReader } from '../../client/tree-reader.ts';
import { msUntilAlignedTick } from '../../core/timer-coalescing.ts';
import type { Ports } from '../../ports/actor.ts';
import { Seal } from '../../shared/auth/seal.ts';
import type { MasterOptions } from '../config/options.ts';
import { CHECK_INTERVAL_MS, LASTING_MS } from './damper.ts';
import { Mutes } from './mutes.ts';
import { Receiver, type ReceiverRecord, receiverRecord } from './receiver.ts';
import { ProblemTracker } from './tracker.ts';

interface Outage {
  readonly sinceMs: number;
  /** It grows with each check, so that a pause of this process does not count. */
  lastedMs: number;
  isPosted: boolean;
}

type Options = Pick<MasterOptions, 'cluster' | 'digest' | 'hostname'>;

export class QuorumAlert {
  private readonly ports: Ports;
  private readonly client: CoordClient;
  private readonly options: Options;
  private readonly mutes: Mutes;
  private webhook: { readonly sealedUrl: string; readonly receiver: Receiver } | undefined;
  /** Set from the first check without a quorum, until the webhook has accepted its end. */
  private outage: Outage | undefined;
  private reader: TreeReader | undefined;
  private watches: readonly { stop(): void }[] = [];

  constructor(ports: Ports, client: CoordClient, options: Options) {
    this.ports = ports;
    this.client = client;
    this.options = options;
    this.mutes = new Mutes(ports.clock);
  }

  /** A master that starts without a quorum has no URL yet, and posts that outage at its end. */
  start(): void {
    if (this.ports.httpClient !== undefined) this.scheduleCheck();
  }

  /** The watches end with their session, and what they have reported stays. */
  beginSession(): void {
    if (this.ports.httpClient === undefined) return;
    for (const watch of this.watches) watch.stop();
    const deps = { ...this.ports, client: this.client };
    this.watches = [
      new SharedConfig(deps, `${treePaths.alerts}/webhook`, receiverRecord).watch({
        changed: (record) => this.setWebhook(record),
        invalid: () => this.setWebhook(undefined),
      }),
      new SharedConfig(deps, `${treePaths.alerts}/mutes`, muteRecord.array()).watch({
        changed: (mutes) => this.mutes.load(mutes),
      }),
    ];
  }

  private setWebhook(record: ReceiverRecord | undefined): void {
    if (record?.sealedUrl === this.webhook?.sealedUrl) return;
    this.webhook?.receiver.remove();
    const { clock, log, httpClient } = this.ports;
    const deps = { clock, log, httpClient, seal: new Seal(this.options.digest) };
    this.webhook = record && { ...record, receiver: new Receiver(deps, 'webhook', record) };
  }

  private scheduleCheck(): void {
    const { clock } = this.ports;
    clock.after(msUntilAlignedTick(clock, CHECK_INTERVAL_MS), () => {
      this.check();
      this.scheduleCheck();
    });
  }

  private check(): void {
    const { clock, log } = this.ports;
    const { client, outage } = this;
    this.reader?.cancel();
    if (leaseRemainingMs(client, clock) <= 0) {
      this.outage ??= { sinceMs: clock.wallMs(), lastedMs: 0, isPosted: false };
      this.outage.lastedMs += CHECK_INTERVAL_MS;
      if (this.outage.lastedMs >= LASTING_MS && !this.outage.isPosted) this.post(this.outage);
    } else if (outage === undefined || outage.lastedMs < LASTING_MS) this.outage = undefined;
    else {
      // The post says which problems are still open.
      const reader = new TreeReader({ client, clock, log });
      const tracker = new ProblemTracker((one) => this.mutes.findEndMs(one) !== undefined);
      this.reader = reader;
      reader.start(
        treePaths.root,
        () => tracker.recover(reader),
        () => this.post(outage, tracker.listRaised()),
      );
    }
  }

  /** With the `remaining` problems, it posts the end of the outage. */
  private post(outage: Outage, remaining?: readonly Problem[]): void {
    const { cluster, hostname } = this.options;
    const receiver = this.webhook?.receiver;
    const isResolved = remaining !== undefined;
    const problem: Problem = {
      code: 'NO_QUORUM',
      severity: 'unavailable',
      object: 'coords',
      message: `a master on host ${hostname} has reached no quorum of coords for ${formatDuration(outage.lastedMs)}`,
      remedy: 'run "mesozoo doctor" there',
      sinceMs: outage.sinceMs,
    };
    const settle = () => {
      outage.isPosted = true;
      if (isResolved) this.outage = undefined;
    };
    const isMuted = !outage.isPosted && this.mutes.findEndMs(problem) !== undefined;
    if (receiver === undefined || isMuted) {
      if (isResolved) settle();
    } else if (receiver.isIdle) {
      const changes = [{ problem, isRaised: !outage.isPosted, isResolved }];
      receiver.deliver({ cluster, changes, problems: remaining ?? [problem] }, settle);
    }
  }
}
