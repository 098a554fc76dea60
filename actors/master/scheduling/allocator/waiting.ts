/** Who waits: requests in lines (of one framework in one role), in groups and by what they want. */
import { assert } from '../../../../protocol/core/errors.ts';
import type { FrameworkId, RequestId } from '../../../../protocol/core/ids.ts';
import type { AgentBooks, Ledger } from '../ledger/ledger.ts';
import type { Places } from '../placement/search.ts';
import type { Policy } from '../policies/contract.ts';
import type { Role } from '../roles/role.ts';
import type { WaitingRequest } from './contract.ts';
import { Group, RequestLine, RequestTurn } from './request-line.ts';
import { keyOf, Shape } from './shape.ts';

export interface WaitingDeps {
  readonly ledger: Ledger;
  readonly places: Places;
  readonly isKept: (books: AgentBooks) => boolean;
  readonly policy: () => Policy;
  /** Others wait in the role now: what its users may have depends on that. */
  readonly rolesMove: (role: Role) => void;
  readonly groupGone: (group: Group) => void;
  readonly lineGone: (line: RequestLine) => void;
}

export class Waiting {
  readonly lines = new Map<string, RequestLine>();
  readonly shapes = new Map<string, Shape>();
  private readonly deps: WaitingDeps;
  private readonly turns = new Map<RequestId, RequestTurn>();

  constructor(deps: WaitingDeps) {
    this.deps = deps;
  }

  get size(): number {
    return this.turns.size;
  }

  get(requestId: RequestId): RequestTurn | undefined {
    return this.turns.get(requestId);
  }

  add(request: WaitingRequest): RequestTurn {
    const { requestId, frameworkId, role, user } = request;
    assert(!this.turns.has(requestId), `request ${requestId} waits already`);
    const line = this.lineOf(frameworkId, role);
    const group = this.groupOf(line, this.shapeOf(request), user);
    const turn = new RequestTurn(request, group);
    this.turns.set(requestId, turn);
    group.add(turn);
    if (group.first === turn) line.renew(group);
    return turn;
  }

  remove(turn: RequestTurn): void {
    const { request, group } = turn;
    const { line, shape } = group;
    this.turns.delete(request.requestId);
    group.remove(turn);
    if (group.size > 0) {
      line.renew(group);
      return;
    }
    line.groups.delete(group.key);
    shape.groups.delete(group);
    this.deps.groupGone(group);
    this.count(group, -1);
    if (shape.groups.size === 0) {
      this.shapes.delete(shape.key);
      this.deps.places.end(shape.search);
    }
    if (line.groups.size > 0) return;
    this.lines.delete(lineKey(request.frameworkId, request.role));
    this.deps.lineGone(line);
    this.deps.ledger.leave(line.account);
  }

  /** In a role and below, for each where somebody does. Costs what there are of lines and groups. */
  byRole(): ReadonlyMap<Role, number> {
    const counts = new Map<Role, number>();
    for (const { account, groups } of this.lines.values())
      for (const { size } of groups.values())
        for (const role of account.role.path) counts.set(role, (counts.get(role) ?? 0) + size);
    return counts;
  }

  /** Throws InvariantError. */
  invariants(): void {
    let waiting = 0;
    for (const line of this.lines.values())
      for (const group of line.groups.values()) waiting += group.size;
    assert(waiting === this.turns.size, 'every waiting request stands in one line');
  }

  private lineOf(frameworkId: FrameworkId, role: string): RequestLine {
    const key = lineKey(frameworkId, role);
    let line = this.lines.get(key);
    if (line === undefined) {
      const { ledger, policy } = this.deps;
      line = new RequestLine(ledger.enter(frameworkId, role), policy());
      this.lines.set(key, line);
    }
    return line;
  }

  private shapeOf(request: WaitingRequest): Shape {
    const key = keyOf(request);
    let shape = this.shapes.get(key);
    if (shape === undefined) {
      const { places, ledger, isKept } = this.deps;
      shape = new Shape(request, places, ledger, isKept);
      this.shapes.set(key, shape);
    }
    return shape;
  }

  private groupOf(line: RequestLine, shape: Shape, user: string): Group {
    const key = `${user} ${shape.key}`;
    let group = line.groups.get(key);
    if (group === undefined) {
      group = new Group(line, shape, key, user);
      line.groups.set(key, group);
      shape.groups.add(group);
      this.count(group, 1);
    }
    return group;
  }

  private count({ line, user }: Group, change: 1 | -1): void {
    const { role } = line.account;
    for (const above of role.path) above.countWaiting(user, change);
    this.deps.rolesMove(role);
  }
}

/** Also of those that take anything. */
export function lineKey(frameworkId: FrameworkId, role: string): string {
  return `${frameworkId} ${role}`;
}
