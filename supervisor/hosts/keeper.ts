/**
 * What the supervisor of a machine with a coord or master does for the cluster's machines: it follows the roster with its
 * door, its NATS servers and its coords, sees leaving machines out, and answers what the leading master passes on. Loaded
 * with the first request about machines.
 */
import { createPublicKey, randomBytes } from 'node:crypto';
import { EventEmitter, once } from 'node:events';
import { readFileSync } from 'node:fs';
import { hostname } from 'node:os';
import type { CoordClient } from '../../actors/client/contract.ts';
import type { Terminal } from '../../cli/up/terminal.ts';
import type { MachineReplies, MachineRequest } from '../../protocol/cluster/machine-api.ts';
import { MesozooError } from '../../protocol/core/errors.ts';
import { limits } from '../../protocol/core/limits.ts';
import { CONFIG_PATH, treePaths } from '../../protocol/znodes/paths.ts';
import { ownIp } from '../../runtime/agent/host/own-ip.ts';
import type { Connection } from '../../runtime/nats/client-connection.ts';
import { publicTextOf } from '../../runtime/net/tls/machine-key.ts';
import type { Cluster } from '../cluster.ts';
import type { DataDirectory, Secrets } from '../config/data-directory.ts';
import type { Standing } from './join/door-api.ts';
import {
  type Enrolment,
  nameFromHost,
  ownKey,
  tlsPathsOf,
  writeCertificates,
} from './join/enrolment.ts';
import { Reception } from './join/reception.ts';
import { standingOf } from './join/standing.ts';
import { agentMachinesSection } from './nats-sections.ts';
import { settleCoords } from './own-coords.ts';
import { assertPortsFree, natsUrlOf } from './ports.ts';
import { askAgents, clearOut, viewOf } from './registry/departure.ts';
import {
  type Machine,
  type Server,
  serverSchema,
  serversOf,
  stateOf,
  withChanged,
  withLeaving,
  without,
} from './registry/roster.ts';
import { type KnownRoster, noRoster, RosterStore, rosterFrom } from './registry/roster-store.ts';
import { Repeated } from './repeated.ts';

export interface KeeperDeps {
  readonly data: DataDirectory;
  readonly terminal: Terminal;
  readonly secrets: Secrets;
  readonly cluster: Cluster;
  readonly connection: Connection;
  readonly tree: Pick<CoordClient, 'follow'>;
  readonly portOffset: number;
  readonly masters: number;
  readonly agents: number;
  enrolment(): Enrolment | undefined;
  enrol(enrolment: Enrolment): void;
  /** Resolves when the routes are as it says. */
  stands(standing: Standing): Promise<void>;
}

export class Keeper {
  private readonly deps: KeeperDeps;
  private readonly store: RosterStore;
  private readonly reception: Reception;
  private readonly changes = new EventEmitter().setMaxListeners(0);
  /** Apart, since the last two may wait for long. */
  private readonly following: Repeated;
  private readonly settling: Repeated;
  private readonly seeingOut: Repeated;
  private roster = noRoster();
  private watches: { stop(): void }[] = [];
  private inviting: Promise<unknown> = Promise.resolve();
  private closing: NodeJS.Timeout | undefined;

  constructor(deps: KeeperDeps) {
    this.deps = deps;
    this.store = new RosterStore(deps.connection, deps.secrets.system);
    this.reception = new Reception({
      ...deps,
      store: this.store,
      roster: () => this.roster,
      whenChanged: (signal) => once(this.changes, 'change', { signal }),
      follow: (roster) => this.follow(roster),
    });
    const tell = (text: string) => deps.terminal.problem(text);
    this.following = new Repeated(() => this.followRoster(), tell);
    this.settling = new Repeated(() => this.settle(), tell);
    this.seeingOut = new Repeated(() => this.seeOut(), tell);
    if (deps.enrolment() !== undefined) this.watch();
  }

  /** Which coords run here has changed. */
  coordsChanged(): void {
    void this.settling.run();
  }

  stop(): void {
    for (const work of [this.following, this.settling, this.seeingOut]) work.stop();
    clearTimeout(this.closing);
    this.reception.close();
    for (const watch of this.watches) watch.stop();
  }

  invite(request: MachineRequest<'invite'>): Promise<MachineReplies['invite']> {
    const invited = this.inviting.then(async () => {
      const own = await this.prepare(request.address);
      return this.reception.invite(request, own, own.address);
    });
    this.inviting = invited.catch(() => undefined);
    return invited;
  }

  async list(): Promise<MachineReplies['list']> {
    const roster = await this.store.read();
    const { machines, invitations } = roster;
    const agents = await askAgents(this.deps.connection);
    const openAt = (nowMs: number) => invitations.filter((each) => stateOf(each, nowMs) === 'open');
    if (openAt(this.store.lastNowMs).length > 0) await this.store.nowMs();
    return {
      machines: machines.map((machine) => viewOf(machine, agents)),
      invitations: openAt(this.store.lastNowMs).length,
      ...(roster.hasJoined && {
        outside: {
          url: natsUrlOf(serversOf(roster)),
          authority: readFileSync(tlsPathsOf(this.deps.data).ca, 'utf8'),
        },
      }),
    };
  }

  async leave({ name, now }: MachineRequest<'leave'>): Promise<MachineReplies['leave']> {
    await this.follow(await this.store.change((roster) => withLeaving(roster, name, now)));
    return {};
  }

  /** The first machine enters itself at its first invitation; its address may change until another has joined. */
  private async prepare(address: string | undefined): Promise<Server> {
    const { portOffset, enrolment } = this.deps;
    const former = enrolment();
    const { hasJoined, machines: entered } = await this.store.read();
    const own = entered.find(({ id }) => id === former?.id);
    if (own?.portOffset === portOffset && (address ?? own.address) === own.address) return own;
    if (hasJoined) {
      throw new MesozooError(
        'BAD_REQUEST',
        `--address: expected that of a machine with a coord or master (${serversOf({
          machines: entered,
        })
          .map((each) => each.address)
          .join(', ')})`,
      );
    }
    return this.enter(address ?? former?.address ?? (await ownIp('0.0.0.0', hostname())));
  }

  private async enter(address: string): Promise<Server> {
    const { data, portOffset, masters, agents, enrolment, enrol } = this.deps;
    const former = enrolment();
    const name = former?.name ?? nameFromHost(hostname());
    const key = ownKey(data);
    const own: Enrolment = {
      id: former?.id ?? `${name}-${randomBytes(3).toString('hex')}`,
      address,
      name,
      portOffset,
      publicKey: publicTextOf(key),
      clusterKey: this.reception.clusterKey,
      servers: [],
      version: -1,
    };
    await assertPortsFree(own, ['nats', 'innerRoutes', 'outerRoutes']);
    await this.reception.open(own);
    const { authority } = this.reception;
    const certificate = await authority.issue({
      name: own.id,
      publicKey: createPublicKey(key),
      serverAt: own.address,
    });
    writeCertificates(data, certificate, await authority.certificate());
    enrol(own);
    const { present: coords, given } = data.coords();
    const machines = [
      { ...serverSchema.parse(own), name, isTrusted: true, coords, masters, agents },
    ];
    await this.store.change((roster) =>
      roster.hasJoined ? roster : { ...roster, machines, coordsGiven: given },
    );
    this.watch();
    return own;
  }

  private watch(): void {
    if (this.watches.length > 0) return;
    const { tree } = this.deps;
    this.watches = [
      tree.follow('get', treePaths.roster, (answer) => {
        if (answer.ok && answer.value.kind === 'get')
          void this.follow(rosterFrom(answer.value.data, answer.value.version));
      }),
      tree.follow('get', CONFIG_PATH, () => this.coordsChanged()),
    ];
  }

  private async follow(roster: KnownRoster): Promise<void> {
    if (roster.version > this.roster.version) {
      this.roster = roster;
      this.changes.emit('change');
    }
    await this.following.run();
    void this.settling.run();
    void this.seeingOut.run();
  }

  private async followRoster(): Promise<void> {
    const { roster } = this;
    const own = this.deps.enrolment();
    // A member that is behind may tell of the time before this machine.
    if (own === undefined || roster.version < Math.max(0, own.version)) return;
    if (!roster.hasJoined) return this.openWhileInvited(own);
    clearTimeout(this.closing);
    await this.deps.cluster.configureNats('machines', agentMachinesSection(roster));
    await this.deps.stands(standingOf(roster, own.publicKey));
    await this.reception.open(own);
  }

  /** An invitation that nobody uses leaves nothing open. */
  private async openWhileInvited(own: Enrolment): Promise<void> {
    const ends = this.roster.invitations.map(({ expiresAtMs }) => expiresAtMs);
    const leftMs = Math.max(0, ...ends) - (await this.store.nowMs());
    clearTimeout(this.closing);
    if (leftMs <= 0) return this.reception.close();
    this.closing = setTimeout(() => this.following.run(), Math.min(leftMs, limits.invitationMs));
    await this.reception.open(own);
  }

  private async settle(): Promise<void> {
    const { data, cluster, masters, agents, enrolment } = this.deps;
    const own = this.own();
    if (own === undefined || own.leaving !== undefined) return;
    const { present: coords, given } = data.coords();
    const roster = await this.store.change((former) => ({
      ...withChanged(former, own.id, { coords, masters, agents }),
      coordsGiven: Math.max(former.coordsGiven, given),
    }));
    if (!roster.hasJoined) return;
    const cameWith = enrolment()?.joined?.coords ?? [];
    const clientsOf = (coord: number) => cluster.clientsOf(coord);
    await settleCoords({ ...this.deps, clientsOf, cameWith }, roster, { ...own, coords });
  }

  private async seeOut(): Promise<'again' | undefined> {
    const { connection, terminal } = this.deps;
    const leaving = this.roster.machines.filter((each) => each.leaving && each !== this.own());
    if (leaving.length === 0) return undefined;
    const agents = await askAgents(connection);
    for (const machine of leaving) {
      let problem: string | undefined;
      const isClear = await clearOut(connection, machine, agents).catch((error: unknown) => {
        if (!(error instanceof MesozooError)) throw error;
        problem = error.message;
      });
      if (!isClear && problem === machine.leaving?.problem) continue;
      await this.follow(
        await this.store.change((roster) => {
          const now = roster.machines.some(({ id, leaving }) => id === machine.id && leaving?.now);
          return isClear
            ? without(roster, machine.id)
            : withChanged(roster, machine.id, { leaving: { now, problem } });
        }),
      );
      if (isClear) terminal.done('left', machine.name);
    }
    return 'again';
  }

  private own(): Machine | undefined {
    return this.roster.machines.find(({ id }) => id === this.deps.enrolment()?.id);
  }
}
