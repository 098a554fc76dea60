/**
 * One leadership, from election to deposition, with everything that belongs to it: when it ends all of this is thrown
 * away, and nothing of it is told, written or ordered any more.
 */

import { LOCAL_USER } from '../../../protocol/auth/owners.ts';
import type { ClusterState, Metrics } from '../../../protocol/cluster/cluster-api.ts';
import { assert } from '../../../protocol/core/errors.ts';
import type { FrameworkId } from '../../../protocol/core/ids.ts';
import type { Steps } from '../../../protocol/mesos/codec/long-messages.ts';
import { systemAcl } from '../../client/system-acl.ts';
import type { TreeMemory } from '../../client/tree-reader.ts';
import { untilBeatMs } from '../../core/beat.ts';
import { NO_PLANTED_BUGS } from '../../core/planted.ts';
import { inSteps, SlicedWork } from '../../core/sliced-work.ts';
import type { Subscription, Timer } from '../../ports/actor.ts';
import {
  type BundledFramework,
  oneAfterAnother,
  type PastHolding,
  type WriteGroup,
} from '../../shared/scheduler/bundled.ts';
import { BundledLink } from '../api/in-process.ts';
import { NatsDoor } from '../api/nats.ts';
import { routesOfOverview } from '../api/overview/routes.ts';
import { Supervisors } from '../api/relay/supervisors.ts';
import { routesOf } from '../api/routes.ts';
import { Privacy } from '../auth/privacy.ts';
import { routesOfPeople } from '../auth/routes.ts';
import { nameOfRequest } from '../frameworks/calls/calls.ts';
import type { Counts, LeaderFacts } from '../metrics/prometheus.ts';
import {
  routesOfAgents,
  routesOfChanges,
  routesOfOperators,
  routesOfVolumes,
} from '../operators/routes.ts';
import { IDLE_TICKS } from '../options.ts';
import { PLACED_A_TURN } from '../scheduling/allocator/allocator.ts';
import { VolumeKeeper } from '../volumes/volume-keeper.ts';
import { Kernel, type KernelDeps } from './kernel.ts';
import { Recovery } from './recovery.ts';

export interface TermDeps extends KernelDeps {
  /** What was read ahead: this leadership's to use up. */
  readonly memory: TreeMemory;
  readonly recovered: () => void;
}

/** A framework of this process, and its link. */
interface Bundled {
  readonly framework: BundledFramework;
  readonly link: BundledLink;
}

export class Term {
  readonly kernel: Kernel;
  readonly door: NatsDoor;
  private readonly deps: TermDeps;
  private readonly supervisors: Supervisors;
  private readonly recovery: Recovery;
  /** At one stroke a hundred thousand launches would hold up the session's pings for seconds. */
  private readonly adoption: SlicedWork;
  private readonly privacy: Privacy;
  private readonly bundled: readonly Bundled[];
  private readonly acl: ReturnType<typeof systemAcl>;
  /** Wall time of the election. */
  readonly sinceMs: number;
  private messages: Subscription | undefined;
  private takersDue = false;
  /** The next tick, where it was planned for a cluster without work. */
  private idleTick: Timer | undefined;

  constructor(deps: TermDeps) {
    const { ports, options, client, memory } = deps;
    const planted = options.planted ?? NO_PLANTED_BUGS;
    this.deps = deps;
    this.kernel = new Kernel(deps);
    const { clock, transport, log, epoch, subjects, writes } = this.kernel;
    const { ledger, agents, offers, volumes, directories, people, audit, seal } = this.kernel;
    const afterwards = (effect: () => void) => writes.afterwards(effect);
    this.sinceMs = clock.wallMs();
    this.acl = systemAcl(options.digest);
    const { isLocked = () => false } = options;
    const privacy = new Privacy({
      client,
      clock,
      log,
      people,
      isLocked,
      acl: this.acl,
      afterwards,
    });
    this.privacy = privacy;
    this.bundled = options.bundled.map((maker) => {
      const link = new BundledLink((framework, call, respond, refuse) =>
        this.kernel.calls.carryOut(
          framework,
          call,
          Object.assign((value: unknown) => respond(value), { form: 'msgpack' as const }),
          refuse,
        ),
      );
      const framework = maker.make({
        ports: { ...ports, log },
        cluster: options.cluster,
        epoch,
        link,
        client,
        memory,
        acl: this.acl,
        privateAcl: () => privacy.acl,
        callerOf: (owner) => people.inNameOf(owner),
        accountOf: (owner) => people.accountOf(owner),
        passwordMarkOf: (name) => people.passwordMarkOf(name),
        afterwards,
        backlog: () => writes.backlog(),
        seal,
        secrets: this.kernel.secrets,
        checkVolumes: (named, owner) => volumes.check(named, owner),
        directories,
        planted,
      });
      return { framework, link };
    });
    const taskWithVolume = (name: string, owner: string) =>
      this.mainFramework().taskWithVolume(name, owner);
    const volumeKeeper = new VolumeKeeper({
      ledger,
      agents,
      offers,
      volumes,
      people,
      taskWithVolume,
    });
    this.supervisors = new Supervisors(this.kernel);
    this.door = new NatsDoor({
      cluster: options.cluster,
      epoch,
      people,
      audit,
      transport,
      log,
      afterwards: planted.has('answered-before-written') ? (effect) => effect() : afterwards,
      mayServe: deps.mayLead,
      routes: [
        ...this.bundled.flatMap(({ framework }) => framework.routes),
        ...routesOf(this, subjects),
        ...routesOfOperators(this.kernel.operators, subjects),
        ...routesOfVolumes(volumeKeeper, subjects),
        ...routesOfChanges(this.kernel, subjects),
        ...routesOfOverview(this, () => this.mainFramework(), subjects),
        ...routesOfAgents(this.kernel.agentKeeper, subjects),
        ...routesOfPeople(people, audit, subjects),
        ...this.supervisors.routes(),
      ],
    });
    this.adoption = new SlicedWork(clock);
    this.recovery = new Recovery({
      client,
      memory,
      clock,
      log,
      frameworks: this.kernel.frameworks,
      keepers: [this.kernel.operators, this.kernel.schedule, people, audit, privacy],
      reservations: ledger.reservations,
      isBundled: (id) => this.isBundled(id),
      inheritance: deps.inheritance,
      done: () => this.adoption.begin('launches', this.adopt(), () => this.recoverBundled(0)),
    });
  }

  start(): void {
    this.kernel.log.info('recovering');
    this.recovery.start();
  }

  /** At the end of each turn of the loop: shares out, then writes what has changed. */
  endTurn(): void {
    const { kernel } = this;
    if (kernel.ended || this.messages === undefined || !kernel.writes.hasRoom()) return;
    kernel.executors.settle();
    kernel.frameworks.settle();
    this.handOn();
    for (const { framework } of this.bundled) framework.beforeWrites();
    const beganMs = kernel.clock.monotonicMs();
    // Who takes anything gets it from time to time, so that what comes free at about the same time makes one offer.
    const allocation = kernel.allocator.allocate({
      placedMax: PLACED_A_TURN,
      takersToo: this.takersDue,
    });
    kernel.chronicle.allocations.add(kernel.clock.monotonicMs() - beganMs);
    const made = kernel.offers.make(
      allocation.placements,
      ({ frameworkId }) => kernel.frameworks.get(frameworkId)!,
      nameOfRequest,
    );
    const more = kernel.offerTimes.lendAtOnce(made) || allocation.more;
    if (this.takersDue && !more) {
      this.takersDue = false;
      kernel.preempting.look();
    }
    this.handOn();
    for (const { framework } of this.bundled) framework.beforeWrites();
    kernel.updates.acknowledgeReceived();
    kernel.checkBooks();
    kernel.writes.send(this.takeChanges());
    if (this.idleTick !== undefined && !this.isIdle()) this.scheduleTick();
    // An input of our own, so that the next turn goes on.
    if (more) kernel.clock.after(0, () => undefined);
  }

  end(): void {
    const { kernel } = this;
    kernel.ended = true;
    this.recovery.cancel();
    this.adoption.end();
    this.privacy.end();
    this.messages?.unsubscribe();
    kernel.machines.end();
    kernel.secrets.end();
    kernel.writes.end();
    this.door.end();
    this.supervisors.end();
    kernel.coords.end();
    kernel.directories.end();
    for (const { framework } of this.bundled) framework.end();
    kernel.life.end();
    kernel.frameworks.end();
  }

  get leader(): ClusterState['leader'] {
    return { masterId: this.deps.options.masterId, epoch: this.kernel.epoch, since: this.sinceMs };
  }

  clusterState(): Omit<ClusterState, 'coords'> {
    return {
      cluster: this.deps.options.cluster,
      leader: this.leader,
      agents: this.kernel.agents.views(),
      frameworks: this.kernel.frameworks.views(),
      warnings: this.mainFramework().warnings(),
      tasks: this.mainFramework().countByState(),
    };
  }

  metrics(): Metrics {
    return this.kernel.clusterMetrics.report(this.mainFramework()).metrics;
  }

  /** For Prometheus. */
  facts(): LeaderFacts {
    return {
      ...this.kernel.clusterMetrics.report(this.mainFramework()),
      agents: countOf(this.kernel.agents.all(), ({ standing }) => standing),
      frameworks: countOf(this.kernel.frameworks.all(), ({ lifecycle }) => lifecycle.state()),
      tasks: this.mainFramework().countByState(),
    };
  }

  invariants(): void {
    this.kernel.allocator.invariants();
  }

  /** The one that runs what is submitted on NATS. */
  private mainFramework(): BundledFramework {
    const first = this.bundled[0];
    assert(first !== undefined, 'a master hosts the framework of the task requests');
    return first.framework;
  }

  private isBundled(id: FrameworkId): boolean {
    return this.bundled.some(({ framework }) => framework.id === id);
  }

  private handOn(): void {
    for (const { link } of this.bundled) link.handOn();
  }

  /**
   * What a framework of this process has noted of a launch is decided before the launch itself: one that is noted and
   * is not to be found was never ordered, and one that is found was noted.
   */
  private takeChanges(): Iterable<WriteGroup> {
    const { kernel } = this;
    const frameworks = kernel.frameworks.takeChanges(this.acl);
    return oneAfterAnother([
      kernel.audit.takeChanges(this.acl),
      kernel.people.takeChanges(this.acl),
      kernel.operators.takeChanges(this.acl),
      kernel.schedule.takeChanges(this.acl),
      kernel.ledger.reservations.takeChanges(this.acl),
      ...this.bundled.map(({ framework }) => framework.takeChanges()),
      frameworks.records,
      kernel.launches.takeChanges(this.privacy.acl),
      frameworks.ends,
      this.privacy.takeChanges(),
    ]);
  }

  private *adopt(): Steps<void> {
    const { kernel } = this;
    const { inheritance } = this.deps;
    yield* inheritance.enterAll();
    kernel.awaitAgents(inheritance.byAgent);
    inheritance.byAgent.clear();
    const held: PastHolding[] = [];
    const toMs = kernel.clock.wallMs();
    yield* inSteps([...kernel.launches.all()], (launch) => {
      const { chart, role, resources, stagedAtMs: fromMs } = launch;
      if (chart.region === 'ended') launch.framework.endedLaunches += 1;
      if (chart.isFinal) kernel.launches.remove(launch);
      else if (chart.isActive) held.push({ role, resources, fromMs, toMs });
    });
    kernel.clusterMetrics.past(held);
  }

  /** One after the other. */
  private recoverBundled(index: number): void {
    const next = this.bundled[index];
    if (next === undefined) this.begin();
    else
      next.framework.recover(() => {
        if (!this.kernel.ended) this.recoverBundled(index + 1);
      });
  }

  private begin(): void {
    const { kernel } = this;
    this.deps.memory.clear();
    kernel.log.info('recovered', { launches: kernel.launches.size });
    kernel.begunAtMs = kernel.clock.monotonicMs();
    for (const { framework } of this.bundled) kernel.clusterMetrics.past(framework.pastHoldings());
    kernel.chronicle.recoveryMs = kernel.clock.wallMs() - this.sinceMs;
    kernel.frameworks.begin();
    kernel.life.recovered();
    for (const { framework, link } of this.bundled)
      kernel.frameworks.subscribe(
        { framework_info: framework.info },
        kernel.people.inNameOf(LOCAL_USER),
        (found) => {
          link.framework = found;
          return link;
        },
        framework.id,
        () => undefined,
        (error) => this.deps.failed(error.message),
      );
    this.messages = kernel.transport.subscribe(
      kernel.subjects.toMaster(this.deps.options.masterId),
      (delivery) => kernel.inbox.receive(delivery),
    );
    kernel.machines.begin((delivery, machine) => kernel.inbox.receive(delivery, machine));
    // What has fallen due while nobody led is not to wait.
    this.scheduleTick(false);
    this.deps.recovered();
  }

  /** Nothing runs, no task waits, and no framework waits for offers. */
  private isIdle(): boolean {
    const { launches, frameworks } = this.kernel;
    if (launches.size > 0 || this.mainFramework().hasLiveTasks()) return false;
    return [...frameworks.all()].every(({ id }) => this.isBundled(id));
  }

  private scheduleTick(isIdle = this.isIdle()): void {
    const { kernel } = this;
    const periodMs = (isIdle ? IDLE_TICKS : 1) * kernel.timing.tickMs;
    this.idleTick?.cancel();
    const tick = kernel.clock.after(untilBeatMs(kernel.clock, periodMs), () => {
      if (kernel.ended) return;
      kernel.tick();
      this.takersDue = true;
      for (const { framework } of this.bundled) framework.tick();
      this.scheduleTick();
    });
    this.idleTick = isIdle ? tick : undefined;
  }
}

function countOf<Item>(all: Iterable<Item>, stateOf: (item: Item) => string): Counts {
  const counts: Record<string, number> = {};
  for (const item of all) counts[stateOf(item)] = (counts[stateOf(item)] ?? 0) + 1;
  return counts;
}
