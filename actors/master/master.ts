/**
 * The master: one of several, of which one leads. Its chart (machines/scheduling/master.ts) owns where it stands; a leadership
 * is a Term (term.ts). This file joins the session with the quorum, the election and the chart.
 */
import { masterMachine } from '../../machines/scheduling/master.ts';
import type { Epoch } from '../../protocol/core/ids.ts';
import { treePaths } from '../../protocol/znodes/paths.ts';
import { candidateAt } from '../client/recipes/candidacy.ts';
import type { Entered, Holding } from '../client/recipes/contender.ts';
import { certainForMs } from '../client/session/certainty.ts';
import { SessionClient } from '../client/session/session-client.ts';
import { systemAcl } from '../client/system-acl.ts';
import { SLOW_BEAT_MS, untilBeatMs } from '../core/beat.ts';
import { Lifecycle } from '../core/lifecycle.ts';
import type { Actor, Http, Ports, Storage } from '../ports/actor.ts';
import type { MetricFamily } from '../shared/prometheus.ts';
import { HttpDoor } from './api/http/door.ts';
import { SecretsCopy } from './auth/secrets/copy.ts';
import { masterInfo } from './leadership/master-info.ts';
import { ReadAhead } from './leadership/read-ahead.ts';
import { awaitOtherCandidate, awaitSystemTree } from './leadership/system-tree.ts';
import { Term } from './leadership/term.ts';
import { masterFamilies } from './metrics/prometheus.ts';
import { defaultTiming, type MasterOptions } from './options.ts';

export type { MasterOptions } from './options.ts';

/** Between two looks whether what was under way is answered. */
const LEAVE_LOOK_MS = 10;

export type MasterPorts = Ports & { readonly http?: Http; readonly storage?: Storage };

export class MasterActor implements Actor {
  private readonly ports: MasterPorts;
  private readonly options: MasterOptions;
  private readonly client: SessionClient;
  private readonly secrets: SecretsCopy;
  private readonly tickMs: number;
  private readonly leavePatienceMs: number;
  private readonly standsBackUntilMs: number;
  private lifecycle: Lifecycle<typeof masterMachine> | undefined;
  /** What the chart's actions ask for is done when the chart has come to rest: a term has charts of its own. */
  private readonly effects: (() => void)[] = [];
  private sending = false;
  private candidate: Entered | undefined;
  private holding: Holding | undefined;
  private readAhead: ReadAhead | undefined;
  private term: Term | undefined;
  private httpDoor: HttpDoor | undefined;
  /** Counts candidacies: what belongs to a former one has no effect. */
  private candidacy = 0;

  constructor(ports: MasterPorts, options: MasterOptions) {
    const { cluster, digest, masterId } = options;
    const timing = { ...defaultTiming, ...options.timing };
    this.ports = { ...ports, log: ports.log.child({ masterId }) };
    this.options = options;
    this.secrets = new SecretsCopy(this.ports, options);
    this.tickMs = timing.tickMs;
    this.leavePatienceMs = timing.leavePatienceMs;
    this.standsBackUntilMs = ports.clock.monotonicMs() + (options.standBackMs ?? 0);
    // Never reopened by itself: a leadership belongs to one session.
    this.client = new SessionClient(this.ports, {
      cluster,
      digest,
      timeoutMs: timing.sessionTimeoutMs,
      reopen: false,
    });
    this.client.onState((state) => {
      if (state === 'connected') this.offer({ type: 'SESSION_CONNECTED' });
      if (state === 'expired') this.offer({ type: 'SESSION_EXPIRED' });
    });
  }

  start(): void {
    this.secrets.start();
    this.lifecycle = new Lifecycle(
      masterMachine.provide({
        actions: {
          openSession: () => this.effect(() => this.openSession()),
          enterElection: () => this.effect(() => this.enterElection()),
          beginTerm: () => this.effect(() => this.beginTerm()),
          endTerm: () => this.effect(() => this.endTerm()),
          abandonSession: () => this.effect(() => this.abandonSession()),
          offerEndpoints: () => this.effect(() => this.term?.door.offer()),
          withdrawEndpoints: () => this.effect(() => this.term?.door.withdraw()),
        },
      }),
      {
        id: `master.${this.options.masterId}`,
        clock: this.ports.clock,
        inspection: this.ports.inspection,
      },
    );
    this.openHttpDoor();
  }

  endTurn(): void {
    this.httpDoor?.endTurn();
    this.term?.endTurn();
  }

  /** Nothing new is taken; what is under way is answered first, so that its clients need not wonder what became of it. */
  stop(done: () => void): void {
    const { term } = this;
    term?.door.leave();
    this.httpDoor?.leave();
    const untilMs = this.ports.clock.monotonicMs() + this.leavePatienceMs;
    const look = () => {
      const isIdle = term?.door.isIdle && this.httpDoor?.isIdle !== false;
      const isWaiting = this.term !== undefined && this.term === term && !isIdle;
      if (isWaiting && this.ports.clock.monotonicMs() < untilMs) {
        this.ports.clock.after(LEAVE_LOOK_MS, look);
        return;
      }
      this.offer({ type: 'STOPPED' });
      // The session's end takes the candidate with it, and another master leads at once.
      this.client.close(() => {
        this.httpDoor?.close();
        done();
      });
    };
    look();
  }

  /** For status lines and tests: the chart's state. */
  state(): string {
    return this.lifecycle?.state() ?? 'connecting';
  }

  /** Whoever does not lead knows only itself. */
  metricFamilies(): readonly MetricFamily[] {
    const { masterId, version, series } = this.options;
    return masterFamilies({
      masterId,
      version,
      series: series?.() ?? [],
      recordsReadAhead: this.readAhead?.records ?? 0,
      leading: this.servingTerm()?.facts(),
    });
  }

  /** Of the present leadership. */
  epoch(): Epoch | undefined {
    return this.term?.kernel.epoch;
  }

  /** Throws InvariantError when something that must always hold does not. */
  invariants(): void {
    this.term?.invariants();
  }

  private servingTerm(): Term | undefined {
    return this.lifecycle?.matches('elected.leading') && this.mayLead ? this.term : undefined;
  }

  private openHttpDoor(): void {
    const { ports, options } = this;
    if (ports.http === undefined || options.http === undefined) return;
    this.httpDoor = new HttpDoor({
      ports,
      options,
      http: ports.http,
      settings: { ...options.http, port: options.port },
      startedAtMs: ports.clock.wallMs(),
      servingTerm: () => this.servingTerm(),
      metrics: () => this.metricFamilies(),
    });
  }

  /** The event must be possible. */
  private send(event: Parameters<Lifecycle<typeof masterMachine>['send']>[0]): void {
    this.sending = true;
    this.lifecycle!.send(event);
    this.carryOut();
  }

  /** The event may rightly come too late. */
  private offer(event: Parameters<Lifecycle<typeof masterMachine>['send']>[0]): void {
    if (this.lifecycle === undefined) return;
    this.sending = true;
    this.lifecycle.offer(event);
    this.carryOut();
  }

  private effect(run: () => void): void {
    this.effects.push(run);
    // The chart moved by itself: its first state, or a delay that has passed.
    if (!this.sending) this.carryOut();
  }

  private carryOut(): void {
    this.sending = false;
    for (let run = this.effects.shift(); run !== undefined; run = this.effects.shift()) run();
  }

  private openSession(): void {
    const { client } = this;
    if (client.state === 'closed' || client.state === 'expired') client.open();
    else
      client.close(() => {
        if (this.lifecycle?.matches('connecting')) client.open();
      });
  }

  private abandonSession(): void {
    this.candidacy += 1;
    this.readAhead?.stop();
    this.httpDoor?.forgetLeader();
    if (this.client.state !== 'closed' && this.client.state !== 'expired') this.client.close();
  }

  private enterElection(): void {
    const candidacy = ++this.candidacy;
    const isCurrent = () => this.candidacy === candidacy;
    const stand = () => {
      const place = {
        parent: treePaths.masters,
        prefix: treePaths.masterPrefix,
        acl: systemAcl(this.options.digest),
        // Its writes check its candidate's znode, and agents refuse the orders of an older epoch.
        isFenced: true,
      };
      this.candidate = candidateAt(place, masterInfo(this.options))(
        { client: this.client, ...this.ports },
        {
          held: (holding) => {
            if (!isCurrent()) return;
            this.holding = holding;
            this.send({ type: 'ELECTED' });
          },
          lost: (error) => {
            this.ports.log.info('deposed', { error });
            if (isCurrent()) this.offer({ type: 'DEPOSED' });
          },
        },
      );
    };
    awaitSystemTree(this.client, this.ports, isCurrent, () => {
      this.httpDoor?.followLeader(this.client);
      this.readAhead = new ReadAhead(this.ports, this.client, this.options);
      awaitOtherCandidate(this.client, this.ports.clock, this.standsBackUntilMs, isCurrent, stand);
    });
  }

  /** Leads, and has heard from a majority so lately that nobody else can lead yet. */
  private get mayLead(): boolean {
    return this.candidate?.isHolding === true;
  }

  private beginTerm(): void {
    this.term = new Term({
      ports: this.ports,
      options: this.options,
      client: this.client,
      candidate: this.holding!,
      secrets: this.secrets,
      ...this.readAhead!.stop(),
      mayLead: () => this.mayLead,
      recovered: () => this.send({ type: 'RECOVERED' }),
      failed: (why) => {
        this.ports.log.error('leadership lost', { why });
        this.offer({ type: 'DEPOSED' });
      },
    });
    this.watchQuorum(this.term);
    this.term.start();
  }

  private endTerm(): void {
    this.term?.end();
    this.httpDoor?.endTerm();
    this.term = undefined;
  }

  /** Endpoints are withdrawn while the quorum is silent; each request is checked as well (see doors/nats.ts). */
  private watchQuorum(term: Term): void {
    const { clock } = this.ports;
    const periodMs = certainForMs(this.client, clock) > SLOW_BEAT_MS ? SLOW_BEAT_MS : this.tickMs;
    clock.after(untilBeatMs(clock, periodMs), () => {
      if (this.term !== term) return;
      this.offer({ type: this.mayLead ? 'QUORUM_HEARD' : 'QUORUM_SILENT' });
      this.watchQuorum(term);
    });
  }
}
