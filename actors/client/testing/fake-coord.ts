/**
 * A fake quorum for client tests. Its members share one tree, and a test can kill them, inject
 * errors and expire sessions. Session semantics match the real quorum: a session has one owner at a
 * time, only the next write number is applied, and a duplicate gets the cached reply.
 */
import { decode, pack } from '#protocol/core/codec.ts';
import { type ErrorCode, errorCatalogue } from '#protocol/core/errors.ts';
import { parentPath } from '#protocol/znodes/paths.ts';
import type { SessionEvent, StatBody } from '#protocol/znodes/znode-api.ts';
import type { Delivery } from '../../ports/actor.ts';
import type { VirtualTransport, VirtualWorld } from '../../testing/virtual-world.ts';

type Body = Record<string, unknown>;
interface Node {
  data: Uint8Array;
  stat: { -readonly [Field in keyof StatBody]: StatBody[Field] };
  counter: number;
  /** Stored, but not enforced. */
  acl?: unknown;
}
interface Session {
  id: string;
  password: string;
  incarnation: number;
  owner: number;
  number: number;
  eventsTo: string;
  events: number;
  replies: Map<number, Body>;
  watches: Set<string>;
}
interface Member {
  id: number;
  run: number;
  transport: VirtualTransport;
  alive: boolean;
}

export class FakeCoord {
  readonly nodes = new Map<string, Node>();
  readonly sessions = new Map<string, Session>();
  readonly members: Member[] = [];
  /** The applied writes in order, as `<number> <name> <path>`. */
  readonly applied: string[] = [];
  zxid = 0;
  /**
   * Called for each request. If it returns a code, the request fails with it and is not executed.
   */
  refuse: (name: string, request: Body, member: number) => ErrorCode | undefined = () => undefined;
  /**
   * If it returns a code, the write consumes its number, changes nothing, and fails with that code,
   * as do its duplicates.
   */
  deny: (name: string, request: Body) => ErrorCode | undefined = () => undefined;
  /** If it returns a code, the write is applied but the reply is that error. */
  forget: (name: string, request: Body) => ErrorCode | undefined = () => undefined;
  /** Rewrites the reply to `open`. */
  rewriteOpenReply: (opened: Body) => Body = (opened) => opened;
  private readonly world: VirtualWorld;

  constructor(world: VirtualWorld, members = 3) {
    this.world = world;
    this.node('/', new Uint8Array(), '');
    for (let id = 1; id <= members; id++) this.start(id);
  }

  start(id: number): void {
    const old = this.members.find((member) => member.id === id);
    const member: Member = {
      id,
      run: (old?.run ?? 0) + 1,
      transport: this.world.ports(`coord${id}`).transport,
      alive: true,
    };
    if (old !== undefined) this.members.splice(this.members.indexOf(old), 1);
    this.members.push(member);
    const { transport } = member;
    transport.subscribe('mz.session.*', (delivery) => this.handleSessionRequest(member, delivery), {
      queue: 'coords',
    });
    transport.subscribe(`${this.ownerPrefix(member)}.>`, (delivery) =>
      this.handleOwnerRequest(member, delivery),
    );
  }

  kill(id: number): void {
    const member = this.members.find((each) => each.id === id)!;
    member.alive = false;
    member.transport.setConnected(false);
  }

  findOwner(session: string): number {
    return this.sessions.get(session)!.owner;
  }

  expire(session: string): void {
    const { eventsTo } = this.sessions.get(session)!;
    this.end(session);
    this.publish(eventsTo, { event: 'expired', sessionId: session });
  }

  end(session: string): void {
    for (const [path, node] of [...this.nodes])
      if (node.stat.ephemeralOwner === session) this.remove(path);
    this.sessions.delete(session);
  }

  /** Applies a write from another client. */
  write(name: string, request: Body): Body {
    return this.apply(name, request, '');
  }

  private ownerPrefix(member: Member): string {
    return `mz.session.at.${member.id}-${member.run}`;
  }

  private handleSessionRequest(member: Member, delivery: Delivery): void {
    const request = decode(delivery.payload).value;
    const name = delivery.subject.split('.').at(-1) ?? '';
    const refusal = this.refuse(name, request, member.id);
    if (refusal !== undefined) this.reply(member, delivery, errorBody(refusal));
    // The first ping at a real coord confirms nothing either.
    else if (name === 'ping') this.reply(member, delivery, { zxid: this.zxid });
    else if (name === 'close') this.reply(member, delivery, this.closeSession(request));
    else this.reply(member, delivery, this.openSession(member, request));
  }

  private closeSession(request: Body): Body {
    const id = String(request.sessionId);
    if (!this.sessions.has(id)) return errorBody('SESSION_EXPIRED');
    this.end(id);
    return {};
  }

  private openSession(member: Member, request: Body): Body {
    let session: Session | undefined;
    if (request.sessionId === undefined) {
      const id = (this.sessions.size + 1 + this.zxid * 16).toString(16).padStart(16, '0');
      session = {
        id,
        password: id + id,
        incarnation: 0,
        owner: 0,
        number: 0,
        eventsTo: '',
        events: 0,
        replies: new Map(),
        watches: new Set(),
      };
      this.sessions.set(id, session);
    } else session = this.sessions.get(String(request.sessionId));
    if (session === undefined) return errorBody('SESSION_EXPIRED');
    this.zxid += 1;
    session.incarnation += 1;
    session.owner = member.id;
    session.eventsTo = String(request.eventsTo);
    session.events = 0;
    session.watches.clear();
    return this.rewriteOpenReply({
      sessionId: session.id,
      password: session.password,
      timeoutMs: request.timeoutMs,
      // The last token is the session's secret.
      ownerSubject: `${this.ownerPrefix(member)}.secret${session.id}`,
      member: member.id,
      incarnation: session.incarnation,
      number: session.number,
      reportIntervalMs: 200,
    });
  }

  private handleOwnerRequest(member: Member, delivery: Delivery): void {
    const request = decode(delivery.payload).value;
    const name = delivery.subject.split('.').slice(5).join('.');
    const refusal = this.refuse(name, request, member.id);
    const body =
      refusal === undefined ? this.replyAsOwner(member, name, request) : errorBody(refusal);
    this.reply(member, delivery, body);
  }

  private replyAsOwner(member: Member, name: string, request: Body): Body {
    const session = this.sessions.get(String(request.sessionId));
    if (session === undefined) return errorBody('SESSION_EXPIRED');
    if (session.owner !== member.id) return errorBody('SESSION_MOVED');
    if (name === 'ping') return { zxid: this.zxid, confirmedAgoMs: 0, events: session.events };
    return { ...this.execute(session, name, request), events: session.events };
  }

  private execute(session: Session, name: string, request: Body): Body {
    if (request.number === undefined) return this.read(session, name, request);
    const number = Number(request.number);
    const former = session.replies.get(number);
    if (former !== undefined) return former;
    if (number !== session.number + 1) return errorBody('SEQUENCE_GAP');
    session.number = number;
    this.applied.push(`${number} ${name} ${request.path ?? ''}`.trim());
    const denied = this.deny(name, request);
    const applied =
      denied === undefined ? this.apply(name, request, session.id) : errorBody(denied);
    const forgotten = this.forget(name, request);
    const reply = forgotten === undefined ? applied : errorBody(forgotten);
    session.replies.set(number, reply);
    return reply;
  }

  private read(session: Session, name: string, request: Body): Body {
    const path = String(request.path);
    const node = this.nodes.get(path);
    if (request.watch === true && (node !== undefined || name === 'exists'))
      session.watches.add(`${name} ${path}`);
    const { zxid } = this;
    if (name === 'exists')
      return { exists: node !== undefined, ...(node && { stat: { ...node.stat } }), zxid };
    if (name === 'sync') return { zxid };
    if (name === 'sessions')
      return { ended: (request.ids as string[]).filter((id) => !this.sessions.has(id)), zxid };
    if (name === 'get.bulk') {
      const paths = request.paths as string[];
      return { found: paths.map((each) => this.nodes.get(each)?.data ?? null), zxid };
    }
    if (node === undefined) return errorBody('NO_NODE');
    if (name === 'get') return { data: node.data, stat: { ...node.stat }, zxid };
    const limit = Number(request.limit ?? 10_000);
    const after = String(request.after ?? '');
    const names = this.listChildren(path).filter((each) => each > after);
    if (name === 'acl.get')
      return { acl: node.acl ?? [], stat: { ...node.stat, numChildren: names.length }, zxid };
    const children = names.slice(0, limit);
    const page = { children, stat: { ...node.stat }, more: names.length > limit, zxid };
    if (typeof request.changedSince !== 'number') return page;
    const changed = this.changedBelow(path, request.changedSince);
    return { ...page, changed: children.flatMap((name, at) => (changed.has(name) ? [at] : [])) };
  }

  private listChildren(parent: string): string[] {
    const prefix = parent === '/' ? '/' : `${parent}/`;
    const names: string[] = [];
    for (const path of this.nodes.keys())
      if (path !== '/' && path.startsWith(prefix) && !path.includes('/', prefix.length))
        names.push(path.slice(prefix.length));
    return names.sort();
  }

  /** Returns the names of the children with a change in their subtree. */
  private changedBelow(parent: string, sinceZxid: number): ReadonlySet<string> {
    const names = new Set<string>();
    for (const [path, { stat }] of this.nodes)
      if (Math.max(stat.mzxid, stat.pzxid) > sinceZxid && path.startsWith(`${parent}/`))
        names.add(path.slice(parent.length + 1).split('/')[0]!);
    return names;
  }

  private apply(name: string, request: Body, owner: string): Body {
    this.zxid += 1;
    const { zxid } = this;
    let path = String(request.path);
    const node = this.nodes.get(path);
    if (name === 'multi') {
      const results = (request.operations as Body[]).map((operation) => ({
        op: operation.op,
        ...this.apply(String(operation.op), operation, owner),
      }));
      return { results, zxid };
    }
    if (name === 'create') {
      const parent = this.nodes.get(parentPath(path));
      if (parent === undefined) return errorBody('NO_NODE');
      if (request.sequential === true) path += String(parent.counter).padStart(10, '0');
      if (this.nodes.has(path)) return errorBody('NODE_EXISTS');
      parent.counter += 1;
      this.node(path, toBytes(request.data), request.ephemeral === true ? owner : '');
      this.nodes.get(path)!.acl = request.acl;
      parent.stat.pzxid = zxid;
      this.fireWatches('created', path);
      this.fireWatches('childrenChanged', parentPath(path));
      return { path, stat: { ...this.nodes.get(path)!.stat }, zxid };
    }
    if (node === undefined) return errorBody('NO_NODE');
    if (name === 'delete') {
      this.remove(path);
      return { zxid };
    }
    if (name !== 'set') return errorBody('BAD_REQUEST');
    if (request.version !== undefined && request.version !== -1)
      if (request.version !== node.stat.version) return errorBody('BAD_VERSION');
    node.data = toBytes(request.data);
    node.stat.mzxid = zxid;
    node.stat.version += 1;
    this.fireWatches('dataChanged', path);
    return { stat: { ...node.stat }, zxid };
  }

  private node(path: string, data: Uint8Array, ephemeralOwner: string): void {
    const { zxid } = this;
    this.nodes.set(path, {
      data,
      counter: 0,
      stat: {
        czxid: zxid,
        mzxid: zxid,
        pzxid: zxid,
        ctimeMs: 0,
        mtimeMs: 0,
        version: 0,
        cversion: 0,
        aversion: 0,
        ephemeralOwner,
        dataLength: data.length,
        numChildren: 0,
      },
    });
  }

  private remove(path: string): void {
    this.zxid += 1;
    this.nodes.delete(path);
    const parent = this.nodes.get(parentPath(path));
    if (parent !== undefined) parent.stat.pzxid = this.zxid;
    this.fireWatches('deleted', path);
    this.fireWatches('childrenChanged', parentPath(path));
  }

  private fireWatches(event: Extract<SessionEvent, { path: string }>['event'], path: string): void {
    const kinds = {
      created: ['get', 'exists'],
      dataChanged: ['get', 'exists'],
      deleted: ['get', 'exists', 'children'],
      childrenChanged: ['children'],
    }[event];
    for (const session of this.sessions.values()) {
      const fired = kinds.filter((kind) => session.watches.delete(`${kind} ${path}`));
      if (fired.length === 0) continue;
      session.events += 1;
      const { zxid } = this;
      const { events: number, id: sessionId } = session;
      this.publish(session.eventsTo, { event, path, zxid, sessionId, number }, session.owner);
    }
  }

  private publish(to: string, event: SessionEvent, from?: number): void {
    const member =
      this.members.find((each) => each.id === from) ?? this.members.find((each) => each.alive);
    member?.transport.publish(to, pack(event));
  }

  private reply(member: Member, delivery: Delivery, body: Body): void {
    if (delivery.reply !== undefined) member.transport.publish(delivery.reply, pack(body));
  }
}

/** Without a `MesozooError`, whose stack trace would be captured for each missing znode. */
function errorBody(code: ErrorCode): Body {
  const { meaning: message, definite } = errorCatalogue[code];
  return { error: { code, message, definite } };
}

function toBytes(data: unknown): Uint8Array {
  if (data instanceof Uint8Array) return data;
  return new TextEncoder().encode(String(data ?? ''));
}
