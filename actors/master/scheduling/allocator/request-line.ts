/**
 * The requests of one framework in one role. Those of one user that want the same of an agent stand in one group: either
 * all of them fit there or none, and they meet the same bounds.
 */
import type { Policy, Turn } from '../policies/contract.ts';
import { byPriority } from '../policies/contract.ts';
import type { Account, Role } from '../roles/role.ts';
import type { WaitingRequest } from './contract.ts';
import { Heap } from './heap.ts';
import type { Shape } from './shape.ts';

export class RequestTurn implements Turn {
  readonly request: WaitingRequest;
  readonly group: Group;
  readonly priority: number;
  readonly order: number;
  /** It was served, or is not wanted any more. */
  isOver = false;

  constructor(request: WaitingRequest, group: Group) {
    this.request = request;
    this.group = group;
    this.priority = request.priority;
    this.order = request.order;
  }

  get share(): number {
    return this.group.shape.share;
  }
}

export class Group {
  readonly line: RequestLine;
  readonly shape: Shape;
  /** In its line. */
  readonly key: string;
  readonly user: string;
  /** How many wait. */
  size = 0;
  /** Something that is reserved for its role may take it: looked at before all other agents. */
  mayUseReserved = true;
  /** The role whose bound it meets. */
  boundedBy: Role | undefined;
  /** Its turn that stands in the line's heap. */
  queued: RequestTurn | undefined;
  private heap = new Heap<RequestTurn>(byPriority);

  constructor(line: RequestLine, shape: Shape, key: string, user: string) {
    this.line = line;
    this.shape = shape;
    this.key = key;
    this.user = user;
  }

  get first(): RequestTurn | undefined {
    const { heap } = this;
    // Who has left is dropped when he comes up.
    while (heap.first?.isOver === true) heap.take();
    return heap.first;
  }

  /** Whether it may be served, as far as is known. */
  get isReady(): boolean {
    return (this.mayUseReserved || !this.shape.isExhausted) && this.boundedBy === undefined;
  }

  add(turn: RequestTurn): void {
    this.size += 1;
    this.heap.push(turn);
  }

  remove(turn: RequestTurn): void {
    turn.isOver = true;
    this.size -= 1;
    // What has left must not outgrow what waits.
    if (this.heap.size <= 64 || this.heap.size <= 2 * this.size) return;
    const waiting = [...this.turns()];
    this.heap = new Heap<RequestTurn>(byPriority);
    for (const one of waiting) this.heap.push(one);
  }

  /** Those that wait, in no order. */
  *turns(): Generator<RequestTurn> {
    for (const turn of this.heap) if (!turn.isOver) yield turn;
  }
}

export class RequestLine {
  readonly account: Account;
  readonly groups = new Map<string, Group>();
  ticket = 0;
  /** The first of each group that was ready when it was put here, and may not be any more. */
  private ready: Heap<RequestTurn>;
  /** The first, as long as it may be served and nobody has come: the policies ask for it again and again. */
  private known: RequestTurn | undefined;

  constructor(account: Account, policy: Policy) {
    this.account = account;
    this.ready = new Heap<RequestTurn>(policy.isEarlier);
  }

  /** Undefined: nobody of it can be served at the moment. */
  get first(): RequestTurn | undefined {
    const { known } = this;
    if (known === undefined || known.isOver || !known.group.isReady) this.known = this.find();
    return this.known;
  }

  private find(): RequestTurn | undefined {
    const { ready } = this;
    for (let turn = ready.first; turn !== undefined; turn = ready.first) {
      const { group } = turn;
      if (group.isReady && group.first === turn) return turn;
      ready.take();
      if (group.queued === turn) group.queued = undefined;
    }
    return undefined;
  }

  /** The group has become ready, or has another first one. */
  renew(group: Group): void {
    const first = group.isReady ? group.first : undefined;
    if (first === undefined || group.queued === first) return;
    group.queued = first;
    this.known = undefined;
    this.ready.push(first);
  }

  /** Another policy, another order. */
  reorder(policy: Policy): void {
    this.ready = new Heap<RequestTurn>(policy.isEarlier);
    this.known = undefined;
    for (const group of this.groups.values()) {
      group.queued = undefined;
      this.renew(group);
    }
  }
}
