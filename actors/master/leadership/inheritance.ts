/**
 * The launches of former leaders, entered in the ledger and the books with which a leadership begins. A master that waits
 * enters those that stay as they are (decision 54); at its election it takes out what has gone, and enters the rest.
 */
import type { AgentId, AttemptId, FrameworkId } from '../../../protocol/core/ids.ts';
import type { Steps } from '../../../protocol/mesos/codec/long-messages.ts';
import { inSteps } from '../../core/sliced-work.ts';
import { takeUsed } from '../frameworks/calls/reserving.ts';
import type { Framework } from '../frameworks/framework.ts';
import { LaunchBook } from '../launches/book.ts';
import { type FoundLaunch, type Launch, launchOf } from '../launches/launch.ts';
import { Ledger } from '../scheduling/ledger/ledger.ts';
import { Roles } from '../scheduling/roles/roles.ts';

/** All that the books need of a framework: it stands for one until a leader has it. */
type Launcher = Pick<Framework, 'id' | 'launches' | 'executors'>;
type Inherited = Launch & Pick<FoundLaunch, 'foundIn' | 'isEntered'>;

export class Inheritance {
  readonly ledger = new Ledger(new Roles());
  readonly launches = new LaunchBook();
  /** Those that are active. */
  readonly byAgent = new Map<AgentId, Map<AttemptId, Launch>>();
  private readonly launchers = new Map<FrameworkId, Launcher>();
  /** Counts from 1. */
  private reading = 0;
  /** Of this reading, and not entered: those that the one before has found too, and the others. */
  private confirmed: Inherited[] = [];
  private fresh: Inherited[] = [];

  /** Most of what the last reading has found waits for the next. */
  get isMostlyFresh(): boolean {
    return this.fresh.length > this.launches.size;
  }

  /** Until the next one, `found` is told all launches of the tree. */
  beginReading(): void {
    this.reading += 1;
    this.confirmed = [];
    this.fresh = [];
  }

  launcherOf(id: FrameworkId): Launcher {
    const launcher = this.launchers.get(id) ?? { id, launches: new Map(), executors: new Map() };
    this.launchers.set(id, launcher);
    return launcher;
  }

  /** The same object as in the reading before says that nothing of it has changed. */
  found(found: FoundLaunch, launcher: Launcher): void {
    const launch = launchOf(found, launcher as Framework) as Inherited;
    if (!launch.isEntered) (launch.foundIn === 0 ? this.fresh : this.confirmed).push(launch);
    launch.foundIn = this.reading;
  }

  /**
   * After a reading beside a leader that writes. That may have found a launch and the one that got its port or its id
   * afterwards. Those that two readings have found were all there at one moment, between the two.
   */
  enterConfirmed(): Steps<void> {
    return this.enterOnly(this.confirmed.splice(0));
  }

  /** After a leader's reading, during which nobody else writes. */
  enterAll(): Steps<void> {
    return this.enterOnly(this.confirmed.splice(0).concat(this.fresh.splice(0)));
  }

  /** It may be given up after any step. */
  private *enterOnly(more: Inherited[]): Steps<void> {
    yield* inSteps([...this.launches.all()] as Inherited[], (launch) => {
      if (launch.foundIn !== this.reading) this.takeOut(launch);
    });
    yield* inSteps(
      more.sort((a, b) => a.stagedAtMs - b.stagedAtMs),
      (launch) => this.enter(launch),
    );
    for (const [id, { launches, executors }] of this.launchers)
      if (launches.size + executors.size === 0) this.launchers.delete(id);
  }

  private enter(launch: Inherited): void {
    const { agentId, attemptId, framework, role, user, kind, priority } = launch;
    launch.isEntered = true;
    this.launches.addRecovered(launch);
    if (!launch.chart.isActive) return;
    const ofAgent = this.byAgent.get(agentId) ?? new Map();
    if (ofAgent.size === 0) this.byAgent.set(agentId, ofAgent);
    ofAgent.set(attemptId, launch);
    const holder = { frameworkId: framework.id, role, user, kind, priority };
    const { info, resources } = launch;
    launch.holdings = takeUsed(this.ledger, agentId, holder, info.resources, resources);
    for (const holding of launch.holdings) this.ledger.backdate(holding, launch.stagedAtMs);
  }

  private takeOut(launch: Inherited): void {
    launch.isEntered = false;
    this.launches.forget(launch);
    for (const holding of launch.holdings) this.ledger.give(holding);
    const ofAgent = this.byAgent.get(launch.agentId);
    if (ofAgent?.delete(launch.attemptId) && ofAgent.size === 0)
      this.byAgent.delete(launch.agentId);
  }
}
