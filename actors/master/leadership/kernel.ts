import type { Epoch } from '../../../protocol/core/ids.ts';
import { type Subjects, subjectsOf } from '../../../protocol/nats/subjects.ts';
import type { CoordClient } from '../../client/contract.ts';
import type { Holding } from '../../client/recipes/contender.ts';
import { NO_PLANTED_BUGS } from '../../core/planted.ts';
import type { Clock, Logger, Ports, Random, Transport } from '../../ports/actor.ts';
import { Seal } from '../../shared/auth/seal.ts';
import { Agents } from '../agents/agents.ts';
import { Liveness } from '../agents/liveness.ts';
import { Machines } from '../agents/machines.ts';
import { AgentInbox } from '../agents/messages.ts';
import { Orders } from '../agents/orders.ts';
import { Registration } from '../agents/registration.ts';
import { CoordStates } from '../api/relay/coords.ts';
import { Directories } from '../api/relay/directories.ts';
import { OutputRelay } from '../api/relay/relay.ts';
import { Audit } from '../auth/audit.ts';
import { People } from '../auth/people.ts';
import type { SecretsCopy } from '../auth/secrets/copy.ts';
import { SecretKeeper } from '../auth/secrets/keeper.ts';
import { Accepting } from '../frameworks/calls/accepting.ts';
import { CallBudgets } from '../frameworks/calls/call-budgets.ts';
import { Calls } from '../frameworks/calls/calls.ts';
import { Launching } from '../frameworks/calls/launching.ts';
import { OperationStatuses } from '../frameworks/calls/operation-statuses.ts';
import { Reconciling } from '../frameworks/calls/reconciling.ts';
import { Explain } from '../frameworks/explain.ts';
import { Frameworks } from '../frameworks/frameworks.ts';
import { InverseOffers } from '../frameworks/offers/inverse-offers.ts';
import { Lending } from '../frameworks/offers/lending.ts';
import { OfferTimes } from '../frameworks/offers/offer-times.ts';
import { Offers } from '../frameworks/offers/offers.ts';
import { Pauses } from '../frameworks/offers/pauses.ts';
import type { LaunchBook } from '../launches/book.ts';
import { Executors } from '../launches/executors/executors.ts';
import type { Launch } from '../launches/launch.ts';
import { LaunchLife } from '../launches/life.ts';
import { Preempting } from '../launches/preempting.ts';
import { Statuses } from '../launches/statuses.ts';
import { StatusUpdates } from '../launches/updates.ts';
import { ClusterMetrics } from '../metrics/metrics.ts';
import { Chronicle } from '../metrics/recent/chronicle.ts';
import { AgentKeeper } from '../operators/agent-keeper.ts';
import { Operators } from '../operators/operators.ts';
import { ReservationKeeper } from '../operators/reservation-keeper.ts';
import { Schedule } from '../operators/schedule.ts';
import {
  defaultOffers,
  defaultTiming,
  type MasterOptions,
  type MasterTiming,
  type OfferSettings,
} from '../options.ts';
import { Allocator } from '../scheduling/allocator/allocator.ts';
import type { Ledger } from '../scheduling/ledger/ledger.ts';
import { policies } from '../scheduling/policies/policies.ts';
import type { Roles } from '../scheduling/roles/roles.ts';
import { Volumes } from '../volumes/volumes.ts';
import type { Inheritance } from './inheritance.ts';
import { Writes } from './writes.ts';

export interface KernelDeps {
  readonly ports: Ports;
  readonly options: MasterOptions;
  readonly client: CoordClient;
  readonly candidate: Holding;
  readonly secrets: SecretsCopy;
  readonly inheritance: Inheritance;
  readonly mayLead: () => boolean;
  /** Told once: the leadership cannot go on. */
  readonly failed: (why: string) => void;
}

/** Agents look for a new leader at once, and try again each second. */
const SETTLED_MS = 3_000;

export class Kernel {
  readonly epoch: Epoch;
  readonly log: Logger;
  readonly clock: Clock;
  readonly random: Random;
  readonly transport: Transport;
  readonly roles: Roles;
  readonly ledger: Ledger;
  readonly allocator: Allocator;
  readonly operators: Operators;
  readonly people: People;
  readonly audit: Audit;
  readonly agents: Agents;
  readonly agentKeeper: AgentKeeper;
  readonly reservationKeeper: ReservationKeeper;
  readonly schedule: Schedule;
  readonly chronicle = new Chronicle();
  readonly launches: LaunchBook;
  readonly frameworks: Frameworks;
  readonly calls: Calls;
  readonly budgets: CallBudgets;
  readonly writes: Writes;
  readonly coords: CoordStates;
  readonly timing: MasterTiming;
  readonly cluster: string;
  readonly subjects: Subjects;
  readonly orders: Orders;
  readonly offers: Offers;
  readonly pauses: Pauses;
  readonly statuses: Statuses;
  readonly life: LaunchLife;
  readonly volumes: Volumes;
  readonly executors: Executors;
  readonly preempting: Preempting;
  readonly relay: OutputRelay;
  readonly directories: Directories;
  readonly liveness: Liveness;
  readonly updates: StatusUpdates;
  readonly clusterMetrics: ClusterMetrics;
  readonly inbox: AgentInbox;
  readonly machines: Machines;
  readonly seal: Seal;
  readonly secrets: SecretKeeper;
  /** Monotonic time at which agents could register. */
  begunAtMs = Number.POSITIVE_INFINITY;
  ended = false;
  private readonly inverseOffers: InverseOffers;
  readonly offerTimes: OfferTimes;
  private readonly operations: OperationStatuses;
  private readonly deps: KernelDeps;

  constructor(deps: KernelDeps) {
    const { ports, options, client, candidate } = deps;
    const { clock, random, transport } = ports;
    const planted = options.planted ?? NO_PLANTED_BUGS;
    const timing: MasterTiming = { ...defaultTiming, ...options.timing };
    const settings: OfferSettings = { ...defaultOffers, ...options.offers };
    this.deps = deps;
    this.ledger = deps.inheritance.ledger;
    this.roles = this.ledger.roles;
    this.launches = deps.inheritance.launches;
    this.timing = timing;
    this.clock = clock;
    this.random = random;
    this.transport = transport;
    this.epoch = candidate.token as number as Epoch;
    this.log = ports.log.child({ epoch: this.epoch });
    this.cluster = options.cluster;
    this.subjects = subjectsOf(options.cluster);
    const { digest, ownerAccount: localAccount } = options;
    this.people = new People({
      clock,
      random,
      log: this.log,
      digest,
      localAccount,
      changed: () => this.frameworks.followRights(),
    });
    const { people } = this;
    this.audit = new Audit(clock, this.log);
    const policy = policies[options.policy ?? 'fcfs']({ roles: this.roles, isStrict: false });
    this.allocator = new Allocator(this.ledger, policy, settings.least);
    this.operators = new Operators({
      roles: this.roles,
      allocator: this.allocator,
      log: this.log,
      policy: { policy: policy.name, strict: policy.isStrict },
      planted,
    });
    this.agents = new Agents(this.ledger, this.operators.maintenance);
    this.writes = new Writes(
      client,
      candidate.path,
      (error) => deps.failed(`a write was not carried out: ${error.code}: ${error.message}`),
      () => clock.monotonicMs(),
    );
    this.seal = new Seal(options.digest);
    this.secrets = new SecretKeeper({
      clock,
      random,
      client,
      log: this.log,
      seal: this.seal,
      copy: deps.secrets,
    });
    this.orders = new Orders(transport, this.subjects, options.masterId, this.epoch, this.seal);
    const { orders, writes, agents, allocator, ledger, launches, log, epoch, subjects } = this;
    const afterwards = (effect: () => void) => writes.afterwards(effect);
    const isHeard = () => this.isHeard();
    const { chronicle } = this;
    this.schedule = new Schedule({
      clock,
      log,
      agents,
      orders,
      changed: (agentId) => {
        this.offers.rescindOfAgent(agentId);
        this.inverseOffers.rescindOfAgent(agentId);
      },
      expel: (agent, why) => this.agentKeeper.expel(agent, why),
    });
    this.pauses = new Pauses({ clock, log, allocator });
    const { schedule } = this;
    this.offers = new Offers({ clock, epoch, agents, allocator, ledger, schedule, planted });
    this.inverseOffers = new InverseOffers(this, settings);
    this.statuses = new Statuses(clock, launches, chronicle, planted);
    const { offers, statuses } = this;
    this.clusterMetrics = new ClusterMetrics({ clock, ledger, offers, agents });
    this.life = new LaunchLife({
      clock,
      launches,
      ledger,
      agents,
      statuses,
      planted,
      inspection: ports.inspection,
      orderKill: (launch) => this.orderKill(launch),
      forgotten: (launch) => {
        chronicle.forgotten(launch);
        this.frameworks.launchForgotten(launch.framework);
      },
    });
    const { life } = this;
    const volumes = new Volumes({ people, clock, random, log, ledger, agents, orders, afterwards });
    const executors = new Executors({ clock, launches, life, orders, volumes, afterwards });
    this.volumes = volumes;
    this.reservationKeeper = new ReservationKeeper({ log, ledger, offers, volumes });
    this.executors = executors;
    this.preempting = new Preempting({ clock, log, allocator, ledger, offers, launches, life });
    this.frameworks = new Frameworks({
      people,
      chronicle,
      clock,
      random,
      log,
      inspection: ports.inspection,
      allocator,
      ledger,
      offers,
      afterwards,
      isHeard,
      masterInfo: {
        id: options.masterId,
        hostname: options.hostname,
        port: options.port,
        version: options.version,
      },
      subscribed: (framework) => {
        statuses.tellAll(framework.launches.values());
        this.operations.tellAll(framework);
      },
      killLaunches: (framework) => this.calls.killAll(framework),
    });
    const hasUsers = () => !this.people.isEmpty;
    this.liveness = new Liveness({
      hasUsers,
      secrets: this.secrets,
      chronicle,
      clock,
      log,
      timing,
      agents,
      ledger,
      offers,
      life,
      orders,
      accountOf: (owner) => people.accountOf(owner),
      executor: options.executor ?? 'process',
      orderFields: (launch) => executors.orderFields(launch),
      isHeard,
      removed: (agentId) => {
        for (const framework of this.frameworks.all())
          framework.tell({ type: 'FAILURE', failure: { agent_id: { value: agentId } } });
      },
    });
    const ofUpdates = { launches, agents, life, orders, writes, chronicle, planted };
    this.updates = new StatusUpdates(ofUpdates);
    const registration = new Registration({
      hasUsers,
      chronicle,
      clock,
      log,
      timing,
      epoch,
      agents,
      ledger,
      offers,
      life,
      orders,
      writes,
      updates: this.updates,
      orderAgain: (agent) => this.liveness.orderAgain(agent, true),
      ended: () => this.ended,
    });
    const machines = new Machines({
      ...ports,
      log,
      client,
      options,
      subjects,
      epoch,
      agents,
      launches,
    });
    this.machines = machines;
    this.relay = new OutputRelay({
      cluster: options.cluster,
      machines,
      clock,
      subjects,
      agents,
      orders,
      timeoutMs: timing.relayTimeoutMs,
      passwordMarkOf: (name) => people.passwordMarkOf(name),
      afterwards,
    });
    const isSettled = () => this.isSettled();
    this.directories = new Directories({ clock, agents, orders, isSettled });
    const { liveness, updates, relay, directories } = this;
    const { maintenance } = this.operators;
    this.agentKeeper = new AgentKeeper({
      clock,
      log,
      maintenance,
      agents,
      life,
      liveness,
      orders,
      ledger,
      offers,
      afterwards,
      isLeaderNew: () => clock.monotonicMs() - this.begunAtMs < this.timing.pingTimeoutMs,
    });
    this.inbox = new AgentInbox({
      people: this.people,
      audit: this.audit,
      machines,
      chronicle,
      schedule: this.schedule,
      log,
      epoch,
      agents,
      maintenance,
      orders,
      liveness,
      registration,
      updates,
      relay,
      directories,
      executors,
      volumes,
    });
    this.budgets = new CallBudgets(clock, (id) => this.frameworks.get(id));
    const { frameworks, pauses } = this;
    const offering = { clock, ledger, offers, settings, lending: new Lending({ ledger, offers }) };
    this.offerTimes = new OfferTimes({ ...offering, allocator, frameworks, pauses });
    this.operations = new OperationStatuses(clock, frameworks);
    const { offerTimes, operations } = this;
    const orderLaunch = (launch: Launch) => this.orderLaunch(launch);
    const launching = new Launching({ clock, agents, ledger, launches, volumes, orderLaunch });
    this.calls = new Calls({
      // What no agent could run as the account that it names goes to any, which refuses it and says why.
      accountOf: (named, owner) => {
        if (named === undefined) return people.accountOf(owner);
        return isSettled() && agents.noneRunsAs(named) ? undefined : named;
      },
      clock,
      people,
      allocator,
      frameworks,
      accepting: new Accepting({ ...offering, people, volumes, launching, operations }),
      reconciling: new Reconciling({ clock, agents, maintenance }),
      inverseOffers: this.inverseOffers,
      offerTimes,
      operations,
      life,
      statuses,
      relay: this.relay,
      explain: new Explain({
        agents,
        allocator,
        ledger,
        isSettled: () => isSettled() && agents.areThere(),
      }),
      pauses: this.pauses,
      executors,
      volumes,
      budgets: this.budgets,
    });
    this.coords = new CoordStates(
      { transport, subjects, clock, log, gatherMs: timing.gatherMs },
      String(epoch),
    );
  }

  tick(): void {
    this.liveness.tick();
    this.agentKeeper.tick();
    this.volumes.tick();
    this.statuses.tick();
    this.relay.tick();
    this.machines.tick();
    this.directories.tick();
    this.frameworks.tick();
    this.offerTimes.tick();
    this.inverseOffers.tick();
    this.operations.tick();
    this.clusterMetrics.tick();
    this.pauses.tick();
  }

  /** The agents that are there have had time to register with this leader. */
  isSettled(): boolean {
    return this.clock.monotonicMs() - this.begunAtMs > SETTLED_MS;
  }

  /** Connected, and still leading as far as the clock can tell. */
  isHeard(): boolean {
    return this.transport.isConnected() && this.deps.mayLead();
  }

  /** The agents on which former leaders have left something running. */
  awaitAgents(byAgent: Inheritance['byAgent']): void {
    const { agents, timing, clock } = this;
    for (const [agentId, attempts] of byAgent) {
      const agent = agents.obtain(agentId);
      const waitMs = agents.isRestarting(agent)
        ? timing.agentRestartTimeoutMs
        : timing.agentReregisterTimeoutMs;
      agent.attempts = attempts;
      agent.removeAtMs = clock.monotonicMs() + waitMs;
    }
  }

  /** A bug of ours at one agent is not to stop all others: it gets nothing more. */
  checkBooks(): void {
    for (const agentId of this.ledger.takeUnbalanced()) {
      this.log.error('the books of an agent do not balance: it is closed', { agentId });
      this.offers.rescindOfAgent(agentId);
      this.ledger.close(agentId);
    }
  }

  private orderLaunch(launch: Launch): void {
    this.chronicle.launched(launch);
    this.writes.afterwards(() => {
      if (!launch.chart.isActive) return;
      launch.decided = true;
      this.liveness.launch(launch);
    });
  }

  private orderKill(launch: Launch): void {
    this.writes.afterwards(() => {
      if (launch.chart.value === 'killing') this.liveness.kill(launch);
    });
  }
}
