/** A fake coord client with just enough of a znode tree for an agent. */

import type { SessionState } from '../../../machines/quorum/session.ts';
import { MesozooError } from '../../../protocol/core/errors.ts';
import type { Epoch, MasterId, SessionId } from '../../../protocol/core/ids.ts';
import type { CoordClient, FollowResult, Result } from '../../client/contract.ts';
import { computeTiming } from '../../client/session/timing.ts';
import type { FakeClock } from '../../testing/fake-clock.ts';

interface FakeNode {
  data: string;
  readonly owner: string;
}

/** A znode tree that outlives its clients. */
export class FakeTree {
  /** The coords create the system znodes. */
  readonly nodes = new Map<string, FakeNode>([
    ['/mesozoo', { data: '', owner: '' }],
    ['/mesozoo/agents', { data: '', owner: '' }],
  ]);
  leader: { masterId: MasterId; epoch: Epoch } | undefined;
  readonly clients = new Set<FakeCoordClient>();
  sessions = 0;

  lead(masterId: string, epoch: number): void {
    this.leader = { masterId: masterId as MasterId, epoch: epoch as Epoch };
    for (const client of this.clients) client.leaderChanged();
  }

  clearLeader(): void {
    this.leader = undefined;
    for (const client of this.clients) client.leaderChanged();
  }
}

type Handler = (answer: Result<FollowResult>) => void;

export class FakeCoordClient implements CoordClient {
  state: SessionState = 'closed';
  session: SessionId | undefined;
  confirmedMs = 0;
  timeoutMs = 6000;
  readonly timing = computeTiming(this.timeoutMs);
  private readonly tree: FakeTree;
  private readonly clock: FakeClock;
  private readonly stateHandlers = new Set<(state: SessionState) => void>();
  private readonly followers = new Set<{ kind: string; path: string; handler: Handler }>();

  constructor(tree: FakeTree, clock: FakeClock) {
    this.tree = tree;
    this.clock = clock;
    tree.clients.add(this);
  }

  open(): void {
    this.clock.soon(() => this.reconnect());
  }

  /** Opens a new session. The old one's ephemerals remain unless `expire` was called. */
  reconnect(): void {
    this.session = `session-${++this.tree.sessions}` as SessionId;
    this.enter('connected');
    this.leaderChanged();
  }

  expire(): void {
    for (const [path, node] of this.tree.nodes)
      if (node.owner === this.session) this.tree.nodes.delete(path);
    this.enter('expired');
  }

  close(done?: () => void): void {
    this.expire();
    this.state = 'closed';
    this.clock.soon(() => done?.());
  }

  onState(handler: (state: SessionState) => void): { stop(): void } {
    this.stateHandlers.add(handler);
    return { stop: () => this.stateHandlers.delete(handler) };
  }

  onEvent(): void {
    // No test needs these events.
  }

  request: CoordClient['request'] = (name, request, done) => {
    const { path, data, ephemeral } = request as {
      path: string;
      data: string;
      ephemeral?: boolean;
    };
    const answer = this.execute(name, path, data, ephemeral ? (this.session ?? '') : '');
    this.clock.soon(() => {
      if (this.state !== 'closed') done(answer as never);
    });
  };

  follow(kind: 'get' | 'exists' | 'children', path: string, handler: Handler) {
    const follower = { kind, path, handler };
    this.followers.add(follower);
    if (this.state === 'connected') this.clock.soon(() => this.notify(follower));
    return { stop: () => void this.followers.delete(follower) };
  }

  leaderChanged(): void {
    for (const follower of this.followers) this.clock.soon(() => this.notify(follower));
  }

  private notify(follower: { kind: string; path: string; handler: Handler }): void {
    const { leader } = this.tree;
    if (!this.followers.has(follower) || this.state !== 'connected') return;
    const name = leader && `json.info_${String(leader.epoch).padStart(10, '0')}`;
    if (follower.kind === 'children')
      follower.handler({
        ok: true,
        value: { kind: 'children', children: name ? [name] : [], zxid: 1 },
      });
    else if (leader !== undefined && follower.path.endsWith(name ?? ''))
      follower.handler({
        ok: true,
        value: {
          kind: 'get',
          data: new TextEncoder().encode(JSON.stringify({ id: leader.masterId })),
          zxid: 1,
          version: 0,
          stat: { czxid: leader.epoch } as never,
        },
      });
  }

  private execute(name: string, path: string, data: string, owner: string): Result<unknown> {
    const node = this.tree.nodes.get(path);
    const no = (code: 'NO_NODE' | 'NODE_EXISTS' | 'BAD_REQUEST'): Result<unknown> => ({
      ok: false,
      error: new MesozooError(code),
    });
    const parent = path.slice(0, path.lastIndexOf('/'));
    switch (name) {
      case 'create':
        if (node !== undefined) return no('NODE_EXISTS');
        if (parent !== '' && !this.tree.nodes.has(parent)) return no('NO_NODE');
        this.tree.nodes.set(path, { data, owner });
        return { ok: true, value: { path } };
      case 'set':
        if (node === undefined) return no('NO_NODE');
        node.data = data;
        return { ok: true, value: {} };
      case 'delete':
        return this.tree.nodes.delete(path) ? { ok: true, value: {} } : no('NO_NODE');
      case 'exists':
        return {
          ok: true,
          value: { exists: node !== undefined, stat: node && { ephemeralOwner: node.owner } },
        };
      default:
        return no('BAD_REQUEST');
    }
  }

  private enter(state: SessionState): void {
    this.state = state;
    for (const handler of this.stateHandlers) handler(state);
  }
}
