/**
 * Brings the list of problems to a person: posts its changes to the webhook, calls the heartbeat
 * URL, and keeps the operators' mutes (docs/design/masters.md#alerts). One instance per leadership.
 */
import {
  type Mute,
  muteRecord,
  type ReceiverName,
  type ReceiverView,
  receiverNames,
  type WebhookFormat,
} from '#protocol/cluster/alert-api.ts';
import type { Problem } from '#protocol/cluster/problems.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import type { AclEntry } from '#protocol/znodes/operations.ts';
import { treePaths } from '#protocol/znodes/paths.ts';
import type { WriteGroup } from '../../client/system/bundled-framework.ts';
import { RecordStore } from '../../client/system/record-store.ts';
import type { RecordReader } from '../../client/tree-reader.ts';
import type { Random } from '../../ports/actor.ts';
import type { EndpointHandlers, EndpointsIn } from '../../shared/scheduler/handlers.ts';
import type { ProblemRegistry } from '../problems/registry.ts';
import type { LeaderStatus } from '../state/leader-status.ts';
import { CHECK_INTERVAL_MS } from './damper.ts';
import { covers, Mutes, type Selector } from './mutes.ts';
import type { PostContent } from './post.ts';
import { Receiver, type ReceiverDeps, receiverRecord } from './receiver.ts';
import { type ProblemRecord, ProblemTracker } from './tracker.ts';

/** The time in which all hosts that are up have reported to a new leader. */
const SETTLE_MS = 45_000;
/** After the webhook has failed for this long, the heartbeat stops. */
const WEBHOOK_OUTAGE_MS_MAX = 3_600_000;
const MUTES_MAX = 200;

export interface AlertsDeps extends Omit<ReceiverDeps, 'records'> {
  readonly random: Random;
  readonly cluster: string;
  readonly leader: Pick<LeaderStatus, 'isReachable'>;
  readonly problems: ProblemRegistry;
}

export class Alerts {
  private readonly deps: AlertsDeps;
  private readonly records = new RecordStore(treePaths.alerts);
  private readonly tracker = new ProblemTracker((one) => this.mutes.findEndMs(one) !== undefined);
  private readonly receivers = new Map<ReceiverName, Receiver>();
  private readonly mutes: Mutes;
  /** The monotonic time of the last check, in units of `CHECK_INTERVAL_MS`. */
  private checkedInterval: number | undefined;
  /** These two grow with each check, and so leave out the time in which the leader was cut off. */
  private observedMs = 0;
  private webhookOutageMs = 0;

  readonly handlers: EndpointHandlers<EndpointsIn<'alert'>> = {
    'alert.get': () => ({
      webhook: this.getView('webhook'),
      heartbeat: this.getView('heartbeat'),
      mutes: this.mutes.list(),
    }),
    'alert.set': ({ receiver, url, format }) => this.setUrl(receiver, url, format),
    'alert.test': { handle: ({ receiver }, { respond }) => this.test(receiver, respond) },
    'alert.mute': ({ seconds, ...selector }) => this.mute(selector, seconds),
    'alert.unmute': (selector) => this.unmute(selector),
  };

  constructor(deps: AlertsDeps) {
    this.deps = deps;
    this.mutes = new Mutes(deps.clock);
    deps.problems.add(() => this.listProblems());
    deps.problems.annotate = (problem) => ({
      ...this.addSince(problem),
      mutedUntilMs: this.mutes.findEndMs(problem),
    });
  }

  recover(reader: RecordReader): void {
    this.tracker.recover(reader);
    this.records.recoverAll(reader, (name: ReceiverName | 'mutes', stored) => {
      if (name === 'mutes') this.mutes.load(muteRecord.array().parse(stored));
      else if (receiverNames.includes(name)) this.addReceiver(name, stored);
    });
  }

  takeChanges(acl: AclEntry[]): readonly WriteGroup[] {
    // Sealed data is never rewritten, so whoever has a secret from before a rotation could open it.
    const privateAcl = acl.filter(({ scheme }) => scheme !== 'world');
    return [...this.tracker.store.takeChanges(privateAcl), ...this.records.takeChanges(privateAcl)];
  }

  tick(): void {
    const { clock, leader, problems } = this.deps;
    const interval = Math.floor(clock.monotonicMs() / CHECK_INTERVAL_MS);
    this.checkedInterval ??= interval;
    if (interval === this.checkedInterval || !leader.isReachable()) return;
    this.checkedInterval = interval;
    this.observedMs += CHECK_INTERVAL_MS;
    const isSettled = this.observedMs > SETTLE_MS;
    const present = problems.listAll().map((problem) => this.addSince(problem));
    this.tracker.check(present, isSettled);
    this.postChanges();
    this.sendHeartbeat(present, isSettled);
  }

  private postChanges(): void {
    const webhook = this.receivers.get('webhook');
    const changes = this.tracker.listChanges();
    // Without a webhook, the records only keep the times at which the problems began.
    if (webhook === undefined) this.tracker.acknowledge(changes);
    // A URL that is new or has failed gets a post even without a change. Otherwise a wrong one would
    // go unnoticed until it is needed, and a repaired one would remain a problem.
    else if (webhook.isIdle && (changes.length > 0 || !webhook.isWorking))
      webhook.deliver(this.describe(changes), this.createAcknowledger(changes));
  }

  private describe(changes: readonly ProblemRecord[]): PostContent {
    return {
      cluster: this.deps.cluster,
      changes: changes.map((record) => ({
        problem: this.tracker.describe(record),
        isRaised: record.state === 'raised' || !record.isPosted,
        isResolved: record.state === 'resolved',
      })),
      problems: this.tracker.listRaised(),
    };
  }

  private createAcknowledger(changes: readonly ProblemRecord[]): (count: number) => void {
    return (count) => this.tracker.acknowledge(changes.slice(0, count));
  }

  /**
   * A heartbeat says that the cluster serves, and would report a problem. It could not if its
   * webhook stays broken, or if no leader lasts long enough to settle. We then withhold the
   * heartbeat, so that the outside monitor tells a person.
   */
  private sendHeartbeat(present: readonly Problem[], isSettled: boolean): void {
    const failing = present.find(({ code }) => code === 'WEBHOOK_FAILING');
    const isOutage = failing !== undefined && this.mutes.findEndMs(failing) === undefined;
    this.webhookOutageMs = isOutage ? this.webhookOutageMs + CHECK_INTERVAL_MS : 0;
    const heartbeat = this.receivers.get('heartbeat');
    if (!heartbeat?.isIdle || present.some(({ severity }) => severity === 'unavailable')) return;
    const canReport = isSettled && this.webhookOutageMs < WEBHOOK_OUTAGE_MS_MAX;
    if (canReport || !heartbeat.isWorking) heartbeat.deliver();
  }

  private *listProblems(): Iterable<Problem> {
    for (const [name, { view }] of this.receivers) {
      if (view.failure === undefined) continue;
      const stopsHeartbeat = name === 'webhook' && this.receivers.has('heartbeat');
      yield {
        code: name === 'webhook' ? 'WEBHOOK_FAILING' : 'HEARTBEAT_FAILING',
        severity: 'warning',
        object: 'cluster',
        message: `the leading master's requests to the ${name} URL fail (${view.failure})${stopsHeartbeat ? ', which stops the heartbeat after an hour' : ''}`,
        remedy: `${view.remedy ?? 'check the receiver'}; an operator can try it with "mesozoo status ${name} --test"`,
      };
    }
  }

  private addSince(problem: Problem): Problem {
    return { ...problem, sinceMs: this.tracker.resolveSinceMs(problem, this.deps.clock.wallMs()) };
  }

  private getView(name: ReceiverName): ReceiverView {
    return this.receivers.get(name)?.view ?? { isSet: false };
  }

  private setUrl(name: ReceiverName, url: string | null, format?: WebhookFormat): ReceiverView {
    const previous = this.receivers.get(name);
    if (previous?.url === url && previous.writtenFormat === format) return previous.view;
    previous?.remove();
    this.receivers.delete(name);
    if (url !== null) {
      const variables = { url, ...(format && { format }) };
      const sealedUrl = this.deps.seal.seal({ variables, files: [] }, this.deps.random);
      const record = { sealedUrl, isWorking: false };
      this.records.put(name, record);
      this.addReceiver(name, record);
      if (name === 'webhook') this.tracker.forgetPosts();
    }
    return this.getView(name);
  }

  private addReceiver(name: ReceiverName, stored: unknown): void {
    const deps = { ...this.deps, records: this.records };
    this.receivers.set(name, new Receiver(deps, name, receiverRecord.parse(stored)));
  }

  private test(name: ReceiverName, respond: (view: ReceiverView) => void): void {
    const receiver = this.receivers.get(name);
    if (receiver === undefined)
      throw new MesozooError(
        'BAD_REQUEST',
        `the ${name} has no URL: run "mesozoo status ${name} URL"`,
      );
    // A small test must not end the warning while the waiting changes are still refused.
    const isRetry = name === 'webhook' && receiver.view.failure !== undefined;
    const changes = isRetry ? this.tracker.listChanges() : [];
    receiver.request(
      name === 'webhook' ? this.describe(changes) : undefined,
      this.createAcknowledger(changes),
      (failure) => respond({ isSet: true, failure: failure?.cause, remedy: failure?.remedy }),
    );
  }

  private mute({ code, object }: Selector, seconds: number): Mute & { matches: number } {
    const { clock, problems } = this.deps;
    const others = this.mutes.list().filter((one) => one.code !== code || one.object !== object);
    if (others.length >= MUTES_MAX)
      throw new MesozooError(
        'BAD_REQUEST',
        `the cluster has its limit of ${MUTES_MAX} mutes: end some with "mesozoo status unmute CODE"`,
      );
    const fromMs = clock.wallMs();
    const mute = { code, object, fromMs, untilMs: Math.round(fromMs + seconds * 1000) };
    this.storeMutes([...others, mute]);
    return { ...mute, matches: problems.listAll().filter((one) => covers(mute, one)).length };
  }

  private unmute(selector: Selector): { removed: number } {
    const before = this.mutes.list();
    const others = before.filter((mute) => !covers(selector, mute));
    this.storeMutes(others);
    return { removed: before.length - others.length };
  }

  private storeMutes(mutes: readonly Mute[]): void {
    this.mutes.load(mutes);
    this.records.put('mutes', mutes);
  }
}
