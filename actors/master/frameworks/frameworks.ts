/**
 * The frameworks that the leading master knows: subscription, failover under the same id, disconnection, the end. A
 * framework's znode is written before it is told that it has subscribed.
 */

import { LOCAL_USER } from '../../../protocol/auth/owners.ts';
import type { FrameworkView } from '../../../protocol/cluster/cluster-api.ts';
import { roleNamed } from '../../../protocol/cluster/role-names.ts';
import { MesozooError } from '../../../protocol/core/errors.ts';
import type { FrameworkId } from '../../../protocol/core/ids.ts';
import { limits } from '../../../protocol/core/limits.ts';
import type {
  FrameworkEvent,
  FrameworkInfo,
  MasterInfo,
} from '../../../protocol/frameworks/framework-api.ts';
import type { FrameworkDescription } from '../../../protocol/frameworks/framework-info.ts';
import type { AclEntry } from '../../../protocol/znodes/operations.ts';
import { Lifecycle } from '../../core/lifecycle.ts';
import type { Clock, Logger, Random } from '../../ports/actor.ts';
import type { Inspection } from '../../ports/inspection.ts';
import type { Caller } from '../../shared/auth/caller.ts';
import type { People } from '../auth/people.ts';
import type { Chronicle } from '../metrics/recent/chronicle.ts';
import type { Allocator } from '../scheduling/allocator/allocator.ts';
import type { Ledger } from '../scheduling/ledger/ledger.ts';
import { checkDescription, checkOwner, lostRight } from './calls/rights.ts';
import { CHART_PREFIX, frameworkChart, takeAnything } from './chart.ts';
import { type EventStream, HEARTBEAT_SECONDS } from './event-stream.ts';
import { checkUpdate, Framework, type FrameworkNode, sizeProblem } from './framework.ts';
import { HeardClock } from './heard-clock.ts';
import { Filters } from './offers/filters.ts';
import type { Offers } from './offers/offers.ts';
import { Wishes } from './offers/wishes.ts';
import { FrameworkRecords, type FrameworkWrites } from './records.ts';
import { Subscriptions } from './subscriptions.ts';

export interface FrameworksDeps {
  readonly clock: Clock;
  readonly random: Random;
  readonly log: Logger;
  readonly inspection?: Inspection | undefined;
  readonly allocator: Allocator;
  readonly ledger: Ledger;
  readonly offers: Offers;
  readonly chronicle: Chronicle;
  readonly people: Pick<People, 'inNameOf'>;
  readonly masterInfo: MasterInfo;
  readonly afterwards: (effect: () => void) => void;
  /** Whether a silence is the framework's own: not while we are cut off. */
  readonly isHeard: () => boolean;
  /** It has subscribed, and been told so. */
  readonly subscribed: (framework: Framework) => void;
  /** Its end: what it has launched is to be killed. */
  readonly killLaunches: (framework: Framework) => void;
}

/** Of those that are over: a script may make one at each run. */
export const TORN_DOWN_MAX = 100;
/** So many more can always subscribe, while others are away that run nothing. */
const ROOM = 50;
const STEP_MAX_MS = 2_000;

export class Frameworks {
  readonly subscriptions = new Subscriptions();
  private readonly deps: FrameworksDeps;
  private readonly frameworks = new Map<FrameworkId, Framework>();
  private readonly records = new FrameworkRecords();
  /** Torn down a moment ago: an action of a chart cannot ask the chart yet where it stands. */
  private readonly ending: Framework[] = [];
  /** Away, and without a task: they make room. */
  private readonly leaving = new Set<Framework>();
  private readonly heardClock: HeardClock;
  private readonly chart: ReturnType<typeof frameworkChart>;
  private tickedAtMs: number;

  constructor(deps: FrameworksDeps) {
    this.deps = deps;
    this.chart = frameworkChart(deps, {
      find: (id) => this.frameworks.get(id)!,
      record: (framework) => this.records.changed(framework),
      forget: (framework) => this.ending.push(framework),
    });
    this.heardClock = new HeardClock(deps.clock);
    this.tickedAtMs = deps.clock.monotonicMs();
  }

  get(id: FrameworkId): Framework | undefined {
    return this.frameworks.get(id);
  }

  all(): Iterable<Framework> {
    return this.frameworks.values();
  }

  /** Throws NO_FRAMEWORK, NOT_ALLOWED, NOT_SUBSCRIBED. */
  ofCall(id: string, streamId: string, caller: Caller): Framework {
    const framework = this.obtained(id);
    checkOwner(caller, framework);
    // The bundled ones do not come by this door, nor those that have subscribed over HTTP.
    if (framework.isBundled || framework.stream?.id !== streamId || framework.stream.isPatient)
      throw new MesozooError('NOT_SUBSCRIBED');
    framework.stream.heard();
    return framework;
  }

  /** Found in the tree by a new leader. */
  recover(id: FrameworkId, node: FrameworkNode, isBundled: boolean): Framework {
    const framework = this.make(
      id,
      node.owner ?? LOCAL_USER,
      node.info,
      isBundled,
      node.subscribedAtMs,
    );
    framework.registeredAtMs = node.registeredAtMs ?? node.subscribedAtMs;
    framework.tornDownAtMs = node.tornDownAtMs;
    this.records.recovered(framework, node);
    for (const status of node.operations ?? [])
      framework.operations.set(status.operation_id.value, status);
    if (!node.tornDown || isBundled) return framework;
    framework.lifecycle.send({ type: 'TORN_DOWN' });
    // Nothing of it is left to be ended.
    if (node.over) this.ending.pop();
    return framework;
  }

  /** All have been recovered: from now on those elsewhere are waited for. */
  begin(): void {
    for (const framework of this.frameworks.values())
      if (!framework.isBundled && !framework.isTornDown)
        framework.lifecycle.send({ type: 'RECOVERED' });
  }

  /**
   * An id that is not known makes a new framework, as in Mesos. Throws NO_FRAMEWORK for one that was torn down,
   * NOT_ALLOWED and TOO_MANY_REQUESTS. `told` is called when the
   * subscription holds, before SUBSCRIBED is delivered; `superseded`, when another one came before it did.
   */
  subscribe(
    { framework_info: info, suppressed_roles = [], offer_constraints }: FrameworkDescription,
    caller: Caller,
    stream: (framework: Framework) => EventStream,
    bundledAs: FrameworkId | undefined,
    told: (framework: Framework) => void,
    superseded: (error: MesozooError) => void,
  ): void {
    checkDescription(caller, info);
    const framework =
      bundledAs !== undefined
        ? (this.frameworks.get(bundledAs) ?? this.make(bundledAs, caller.name, info, true, 0))
        : info.id === undefined
          ? this.makeNew(caller.name, info)
          : this.ofId(info.id.value as FrameworkId, caller.name, info);
    if (framework.isBundled !== (bundledAs !== undefined))
      throw new MesozooError(
        'NO_FRAMEWORK',
        `the id ${framework.id} belongs to the cluster itself`,
      );
    checkOwner(caller, framework);
    // As in Mesos what ran under the user goes on under it.
    const { user, checkpoint, principal = info.principal } = framework.info;
    const changed = { ...info, user, checkpoint, principal, id: { value: framework.id } };
    const problem = sizeProblem(changed);
    if (problem !== undefined) {
      if (framework.lifecycle.matches('registering')) {
        framework.lifecycle.stop();
        this.frameworks.delete(framework.id);
      }
      throw problem;
    }
    this.endStream(framework, 'Framework failed over');
    framework.info = changed;
    framework.subscribedAtMs = this.deps.clock.wallMs();
    framework.filters.clear();
    framework.suppressed = new Set(suppressed_roles.map(roleNamed));
    framework.wishes = new Wishes(info, offer_constraints);
    const current = stream(framework);
    framework.stream = current;
    framework.lifecycle.send({
      type: 'SUBSCRIBE_RECEIVED',
      failoverTimeoutMs: framework.info.failover_timeout * 1000,
    });
    this.deps.log.info('framework subscribes', { frameworkId: framework.id, name: info.name });
    this.deps.afterwards(() => {
      if (framework.stream !== current) {
        superseded(new MesozooError('FAILED_OVER'));
        return;
      }
      told(framework);
      framework.lifecycle.send({ type: 'SUBSCRIBED' });
      this.suppress(framework, framework.suppressed);
      framework.tell(this.subscribedEvent(framework));
      this.deps.chronicle.subscribed(framework);
      this.deps.subscribed(framework);
    });
  }

  /** It describes itself again. Throws BAD_REQUEST for what cannot change, NOT_ALLOWED, PAYLOAD_TOO_LARGE. */
  update(framework: Framework, description: FrameworkDescription): void {
    const { framework_info: info, suppressed_roles = [], offer_constraints } = description;
    checkUpdate(framework, info);
    checkDescription(this.deps.people.inNameOf(framework.owner), info);
    framework.info = { ...info, id: { value: framework.id } };
    const failoverTimeoutMs = info.failover_timeout * 1000;
    framework.lifecycle.send({ type: 'UPDATED', failoverTimeoutMs });
    const { roles } = framework;
    for (const offer of [...framework.offers])
      if (offer.requests.length === 0 && !roles.includes(offer.role))
        this.deps.offers.rescind(offer);
    const suppressed = suppressed_roles.map(roleNamed);
    framework.filters.clear([...framework.suppressed].filter((role) => !suppressed.includes(role)));
    framework.wishes = new Wishes(info, offer_constraints);
    this.suppress(framework, suppressed);
    this.deps.chronicle.updated(framework);
    this.deps.allocator.refusedNothing(framework.id);
  }

  /** It wants no offers in these roles, and in its others it does. */
  suppress(framework: Framework, roles: Iterable<string>): void {
    const suppressed = new Set(roles);
    framework.suppressed = suppressed;
    const wantsNone = suppressed.size > 0 && framework.roles.every((role) => suppressed.has(role));
    framework.lifecycle.offer({ type: wantsNone ? 'SUPPRESSED' : 'REVIVED' });
    takeAnything(this.deps, framework);
  }

  /** `why` is told to it as an ERROR. */
  disconnect(framework: Framework, why?: string): void {
    this.deps.log.warn('framework is disconnected', { frameworkId: framework.id, why });
    this.endStream(framework, why);
    framework.lifecycle.offer({ type: 'DISCONNECTED' });
    this.deps.chronicle.updated(framework);
  }

  /** After a change of users or grants: one whose owner has lost a right that it needs is sent away. */
  followRights(): void {
    for (const framework of [...this.frameworks.values()]) {
      if (framework.stream === undefined) continue;
      const why = lostRight(this.deps.people.inNameOf(framework.owner), framework);
      if (why !== undefined) this.disconnect(framework, why);
    }
  }

  tearDown(framework: Framework): void {
    this.endStream(framework);
    framework.lifecycle.send({ type: 'TORN_DOWN' });
  }

  /** Before a turn's writes: ends what those have launched that were torn down. */
  settle(): void {
    for (let over = this.ending.shift(); over !== undefined; over = this.ending.shift()) {
      this.deps.log.info('framework is torn down', { frameworkId: over.id });
      this.records.changed(over);
      this.deps.chronicle.tornDown(over, this.deps.clock.wallMs());
      this.deps.killLaunches(over);
    }
  }

  /** Its znode is to be written again. */
  changed(framework: Framework): void {
    this.records.changed(framework);
  }

  /** A launch of it is gone. */
  launchForgotten(framework: Framework): void {
    if (framework.isTornDown) this.records.changed(framework);
  }

  views(): FrameworkView[] {
    return [...this.frameworks.values()].map((framework) => ({
      frameworkId: framework.id,
      name: framework.info.name,
      owner: framework.owner,
      state: framework.lifecycle.state(),
      tasks: framework.launches.size,
      offers: framework.offers.size,
      allocated: this.deps.ledger.heldBy(framework.id),
    }));
  }

  tick(): void {
    const nowMs = this.deps.clock.monotonicMs();
    // A longer step is one in which this process stood still.
    const sinceMs = Math.min(nowMs - this.tickedAtMs, STEP_MAX_MS);
    this.tickedAtMs = nowMs;
    if (this.deps.isHeard()) this.heardClock.pass(sinceMs);
    this.makeRoom();
    this.dropOldest();
    for (const framework of this.frameworks.values())
      if (framework.taking.size > 0 && framework.filters.haveEnded())
        this.deps.allocator.refusedNothing(framework.id);
    for (const framework of [...this.frameworks.values()])
      if (framework.lifecycle.matches('subscribed') && !framework.stream!.tick())
        this.disconnect(framework);
  }

  takeChanges(acl: AclEntry[]): FrameworkWrites {
    return this.records.takeChanges(acl);
  }

  /** The leadership is over. */
  end(): void {
    for (const framework of this.frameworks.values()) {
      framework.stream?.end();
      framework.lifecycle.stop();
    }
  }

  /** Those that went away first, and run nothing, lose no more than being known: they can come again. */
  private makeRoom(): void {
    const missing = this.frameworks.size - this.leaving.size - (limits.frameworks - ROOM);
    if (missing <= 0) return;
    const away = [...this.frameworks.values()].filter(
      ({ lifecycle, isEmpty }) => lifecycle.matches('disconnected') && isEmpty,
    );
    away.sort((a, b) => a.subscribedAtMs - b.subscribedAtMs);
    for (const framework of away.slice(0, missing)) {
      this.leaving.add(framework);
      this.tearDown(framework);
    }
  }

  /** The id of one that is dropped may subscribe again, as a new framework. */
  private dropOldest(): void {
    const over = [...this.frameworks.values()].filter((each) => this.records.isOver(each));
    over.sort((a, b) => a.subscribedAtMs - b.subscribedAtMs);
    const oldest = over.slice(0, Math.max(0, over.length - TORN_DOWN_MAX));
    for (const framework of new Set([
      ...oldest,
      ...over.filter((each) => this.leaving.has(each)),
    ])) {
      this.leaving.delete(framework);
      this.frameworks.delete(framework.id);
      this.records.drop(framework);
      this.deps.chronicle.former.addCountsOf(framework.activity);
    }
  }

  /** Throws NO_FRAMEWORK. */
  private obtained(id: string): Framework {
    const framework = this.frameworks.get(id as FrameworkId);
    if (framework !== undefined && this.leaving.has(framework))
      throw new MesozooError('TOO_MANY_REQUESTS', `the framework ${id} makes room: send again`);
    if (framework === undefined || framework.isTornDown)
      throw new MesozooError(
        'NO_FRAMEWORK',
        framework === undefined
          ? `there is no framework ${id}: subscribe without an id to get one`
          : `the framework ${id} was torn down: subscribe without an id to get a new one`,
      );
    return framework;
  }

  private ofId(id: FrameworkId, owner: string, info: FrameworkInfo): Framework {
    if (this.frameworks.has(id)) return this.obtained(id);
    this.mayBeOneMore();
    return this.make(id, owner, info, false, this.deps.clock.wallMs());
  }

  private mayBeOneMore(): void {
    if (this.frameworks.size >= limits.frameworks)
      throw new MesozooError(
        'TOO_MANY_REQUESTS',
        `${limits.frameworks} frameworks are known already`,
      );
  }

  private makeNew(owner: string, info: FrameworkInfo): Framework {
    this.mayBeOneMore();
    const { clock, random } = this.deps;
    const name = info.name.replace(/[^A-Za-z0-9_-]/g, '-').slice(0, 60);
    for (;;) {
      const suffix = Math.floor(random.next() * 2 ** 40).toString(36);
      const time = Math.floor(clock.wallMs()).toString(36);
      const id = `${/^[A-Za-z0-9]/.test(name) ? '' : 'f'}${name}-${time}${suffix}` as FrameworkId;
      if (!this.frameworks.has(id)) return this.make(id, owner, info, false, clock.wallMs());
    }
  }

  private make(
    id: FrameworkId,
    owner: string,
    info: FrameworkInfo,
    isBundled: boolean,
    subscribedAtMs: number,
  ): Framework {
    const { clock, inspection } = this.deps;
    const framework = new Framework(id, owner, info, isBundled, subscribedAtMs, new Filters(clock));
    const input = { failoverTimeoutMs: info.failover_timeout * 1000 };
    const options = { id: CHART_PREFIX + id, clock: this.heardClock, inspection, input };
    framework.lifecycle = new Lifecycle(this.chart, options);
    this.frameworks.set(id, framework);
    return framework;
  }

  private endStream(framework: Framework, message?: string): void {
    const { stream } = framework;
    if (stream === undefined) return;
    framework.stream = undefined;
    if (message === undefined) stream.end();
    else {
      stream.deliver({ type: 'ERROR', error: { message } });
      this.deps.afterwards(() => stream.end());
    }
  }

  private subscribedEvent(framework: Framework): FrameworkEvent {
    return {
      type: 'SUBSCRIBED',
      subscribed: {
        framework_id: { value: framework.id },
        heartbeat_interval_seconds: HEARTBEAT_SECONDS,
        master_info: this.deps.masterInfo,
      },
    };
  }
}
