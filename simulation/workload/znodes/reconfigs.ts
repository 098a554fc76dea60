/**
 * Workload of a client that removes, demotes and adds voters with `reconfig`, and restores all of
 * them at the end. Each request names the version that it changes, so a late one has no effect.
 */
import type { Actor } from '#actors/ports/actor.ts';
import type { SeededRandom } from '../../core/random.ts';
import { type CoordNode, getCoordStatus, isDamaged } from '../../nodes/coord.ts';
import { type ClusterNode, makeClientNode } from '../../nodes/node.ts';
import { format, type Reconfig, type Reply } from '../../records/znode-history.ts';
import type { Workload } from '../workload.ts';
import type { ApiSession, ClientContext } from './api-session.ts';
import { NatsSession } from './nats-session.ts';
import { ZookeeperSession } from './zookeeper-session.ts';

const NAME = 'reconfigurer';
type Role = 'participant' | 'observer' | 'none';

interface Change {
  readonly request: Reconfig;
  /** By member id minus one. */
  readonly roles: readonly Role[];
  /** Part of the host names in this request, and in no other. */
  readonly domain: string;
  reply?: Reply;
}

export class ReconfigWorkload implements Workload {
  readonly node: ClusterNode;
  private readonly context: ClientContext;
  private readonly coords: readonly CoordNode[];
  private readonly random: SeededRandom;
  private readonly isOverNats: boolean;
  private readonly changes: Change[] = [];
  private isIssuing = true;

  /** `coords` are the initial voters. */
  constructor(context: ClientContext, coords: readonly CoordNode[]) {
    const random = context.world.random.fork(NAME);
    this.context = context;
    this.coords = coords;
    this.random = random;
    this.isOverNats = random.chance(0.5);
    const pauseMsMax = random.pick([300, 1000, 3000]);
    this.node = makeClientNode(context.world, NAME, (ports, _, lifetime): Actor => {
      const options = { ...context, name: NAME, ports, lifetime, random, timeoutMs: 4000 };
      const session = this.isOverNats ? new NatsSession(options) : new ZookeeperSession(options);
      const repeat = () => {
        if (session.isReady) this.sendChange(session);
        ports.clock.after(random.between(0, this.isIssuing ? pauseMsMax : 300), repeat);
      };
      return {
        start: () => {
          if (!this.isOverNats) session.start();
          repeat();
        },
        endTurn: () => undefined,
        stop: (done) => done(),
      };
    });
  }

  stopIssuing(): void {
    this.isIssuing = false;
  }

  probe(): void {
    // The client's timer restores the voters.
  }

  /** Whether all coords vote, and no request that is under way can change that. */
  isDone(): boolean {
    const last = this.changes.at(-1);
    const current = this.context.tree.configurations.at(-1);
    return (
      last === undefined ||
      (current!.members.length === this.coords.length && current!.zxid > last.request.version)
    );
  }

  describeIncomplete(): string {
    return `the return of all voters (last reply: ${format(this.changes.findLast(({ reply }) => reply)?.reply)})`;
  }

  check(): void {
    for (const change of this.changes) {
      const problem = this.findProblem(change);
      if (problem !== undefined)
        this.context.world.violations.report(
          'reconfig',
          `${format(change.request)} got ${format(change.reply)}, but ${problem}`,
        );
    }
  }

  private findProblem({ request, roles, domain, reply }: Change): string | undefined {
    const { configurations } = this.context.tree;
    const index = configurations.findIndex(({ members }) =>
      members.some(({ address }) => address?.includes(domain)),
    );
    if (index === -1) return reply?.values === undefined ? undefined : 'it is not in the log';
    const { members, observers, zxid } = configurations[index]!;
    if (configurations[index - 1]?.zxid !== request.version) return 'it changed another version';
    const actual = roles.map((_, at): Role => {
      if (members.some(({ id }) => id === at + 1)) return 'participant';
      return observers?.some(({ id }) => id === at + 1) ? 'observer' : 'none';
    });
    if (String(actual) !== String(roles)) return `the roles became ${actual}`;
    if (roles.includes('none')) this.context.world.situations.reach('a client removes a voter');
    if (reply === undefined || reply.isIndefinite) return undefined;
    // The simulated NATS may deliver a request twice, and the copy then fails.
    if (reply.error !== undefined) return this.isOverNats ? undefined : 'it took effect';
    return reply.values![0]!.stat!.mzxid < zxid ? `it made version ${zxid}` : undefined;
  }

  private sendChange(session: ApiSession): void {
    const { coords } = this;
    const current = this.context.tree.configurations.at(-1);
    if (current === undefined || (!this.isIssuing && this.isDone())) return;
    if (this.isDone() && coords.every((node) => (getCoordStatus(node)?.slot ?? 0) >= current.slot))
      for (const node of coords) node.mayHaveLeft = false;
    const roles = this.drawRoles();
    const domain = `.change${this.changes.length}:`;
    const servers = roles.map((role, index) => ({ role, id: index + 1 }));
    for (const { role, id } of servers)
      if (role !== 'participant') coords[id - 1]!.mayHaveLeft = true;
    const request: Reconfig = {
      kind: 'reconfig',
      joining: servers
        .filter(({ role }) => role !== 'none')
        .map(({ role, id }) => `server.${id}=h${id}${domain}2888:3888:${role};h${id}:2181`)
        .join(),
      leaving: servers.flatMap(({ role, id }) => (role === 'none' ? id : [])).join(),
      version: current.zxid,
    };
    const change: Change = { request, roles, domain };
    this.changes.push(change);
    session.send({ ...request, isSessionless: this.isOverNats }, (reply) => {
      change.reply = reply;
    });
  }

  /** No voter leaves while a disk is damaged, because the intact ones might be no majority then. */
  private drawRoles(): Role[] {
    const { coords, random } = this;
    const leaveChance = this.isIssuing && !coords.some(isDamaged) ? random.pick([0, 0.3, 0.6]) : 0;
    const staying = random.pick(coords);
    return coords.map((node) =>
      node !== staying && random.chance(leaveChance)
        ? random.pick<Role>(['observer', 'none'])
        : 'participant',
    );
  }
}
