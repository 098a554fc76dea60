/**
 * Looked at from time to time in quiet hours, when everything has had the time to settle: nobody waits while there is room
 * for him, a role that has less than its guarantee gets it back under the policy `capacity`, and a drained agent is empty
 * when its time is up. Each says when it is sure, and lets go what it cannot know.
 */
import { Constraints } from '../../../actors/master/scheduling/placement/constraints.ts';
import { partOf } from '../../../actors/master/scheduling/policies/capacity.ts';
import { DEFAULT_SETTINGS, type Role } from '../../../actors/master/scheduling/roles/role.ts';
import { Roles } from '../../../actors/master/scheduling/roles/roles.ts';
import {
  add,
  type Quantities,
  quantitiesOf,
  subtract,
  type Tally,
} from '../../../protocol/resources/quantities.ts';
import { addResources, fits, type Resources } from '../../../protocol/resources/resources.ts';
import { DEFAULT_ROLE } from '../../../protocol/resources/role-names.ts';
import { readBound } from '../../../protocol/resources/role-quota.ts';
import { WALL_START_MS } from '../../clock.ts';
import type { AgentNode } from '../../nodes/agent.ts';
import type { CheckerName, Violations } from '../../violations.ts';
import { neighbours, type Place, type Places } from './places.ts';
import { heldIn, passedBound } from './roles.ts';
import type { NamedRequest, SchedulingTree } from './tree.ts';

/** Between two looks. */
export const LOOK_MS = 1_000;
/** What went wrong before has passed by then: sessions, agents and frameworks have come back. */
const SETTLED_AFTER_MS = 10_000;
/** So many looks one after the other show the same. */
const LOOKS = 8;
/** Masters' wall clocks are off, and what is killed takes its time. */
const DRAIN_MARGIN_MS = 12_000;

export class SettledChecker {
  private readonly tree: SchedulingTree;
  private readonly places: Places;
  private readonly agents: readonly AgentNode[];
  private readonly violations: Violations;
  /** How many looks in a row have shown the same, by what it is. */
  private counts = new Map<string, number>();

  constructor(
    tree: SchedulingTree,
    places: Places,
    agents: readonly AgentNode[],
    violations: Violations,
  ) {
    this.tree = tree;
    this.places = places;
    this.agents = agents;
    this.violations = violations;
  }

  look(nowMs: number, quietForMs: number): void {
    const before = this.counts;
    this.counts = new Map();
    if (quietForMs < SETTLED_AFTER_MS) return;
    const found: [CheckerName, string][] = [
      ...this.stillThere(nowMs),
      ...this.waitingInVain(),
      ...this.owed(),
    ];
    for (const [checker, text] of found) {
      const key = `${checker} ${text}`;
      const count = (before.get(key) ?? 0) + 1;
      this.counts.set(key, count);
      if (count === LOOKS) this.violations.report(checker, `${text}, for ${LOOKS} looks`);
    }
  }

  private *stillThere(nowMs: number): Generator<[CheckerName, string]> {
    for (const { name, machine, process } of this.agents) {
      const maintained = this.tree.maintained.get(process.actor?.agentId ?? '');
      if (maintained === undefined || !process.isRunning) continue;
      const { record, sinceMs } = maintained;
      const until =
        record.state === 'gone'
          ? sinceMs
          : (record.untilMs ?? Number.POSITIVE_INFINITY) - WALL_START_MS;
      if (nowMs < until + DRAIN_MARGIN_MS) continue;
      for (const { sandbox } of machine.running())
        yield ['drained-agent-idle', `${name} is ${record.state}, and runs ${sandbox}`];
    }
  }

  /** On one agent alone there may be room that is kept for somebody. */
  private *waitingInVain(): Generator<[CheckerName, string]> {
    if (this.tree.policy?.strict === true) return;
    const open = this.places.open(this.tree);
    for (const [taskId, request] of this.tree.waiting) {
      if (this.isBounded(request)) continue;
      const { resources } = request;
      const found = open.filter(
        ({ place, free }) => fits(free, resources) && this.mayRunOn(request, place),
      );
      if (found.length >= 2 && !this.needsHeadroom(request))
        yield ['room-used', `${taskId} waits, and there is room for it`];
    }
  }

  /** Under `drf`, so much stays free as other roles lack of their guarantees. */
  private needsHeadroom({ queue, resources }: NamedRequest): boolean {
    if (this.tree.policy?.policy !== 'drf') return false;
    const open = this.places.open(this.tree);
    const roles = this.rolesWith(open.map(({ place }) => place.total));
    const others = [...roles.root.children.values()].filter(
      ({ name, settings }) => settings.guarantee && name !== queue.split('/')[0],
    );
    const left: Tally = {};
    for (const { free } of open) add(left, quantitiesOf(free));
    for (const role of others)
      for (const [name, guarantee] of Object.entries(roles.guaranteeOf(role)))
        subtract(left, {
          [name]: Math.max(0, guarantee - (heldIn(this.tree, role.name).held[name] ?? 0)),
        });
    return Object.entries(quantitiesOf(resources)).some(
      ([name, need]) => need > Math.max(0, left[name] ?? 0),
    );
  }

  /** Surely so: one single task of a role that has too much would be enough, on any of two agents. */
  private *owed(): Generator<[CheckerName, string]> {
    const { tree } = this;
    if (tree.policy?.policy !== 'capacity') return;
    const open = this.places.open(tree);
    const roles = this.rolesWith(open.map(({ place }) => place.total));
    for (const [taskId, request] of tree.waiting) {
      if (this.isBounded(request)) continue;
      const role = roles.obtain(request.queue);
      const need = quantitiesOf(request.resources);
      const isOwed = role.path.every((above) => {
        const held: Tally = { ...heldIn(tree, above.name).held };
        add(held, need);
        return partOf(held, roles.guaranteeOf(above)) <= 1;
      });
      if (!isOwed) continue;
      const found = open.filter(
        ({ place, free }) =>
          this.mayRunOn(request, place) &&
          [...tree.launches.values()].some(
            ({ node }) =>
              node.agentId === place.agentId &&
              fits(addResources(free, node.resources), request.resources) &&
              this.hasTooMuch(roles, roles.obtain(node.role ?? DEFAULT_ROLE), role, node.resources),
          ),
      );
      if (found.length >= 2)
        yield ['guarantee-kept', `${taskId} waits, and ${role.name} has less than its guarantee`];
    }
  }

  /** Also without that its guarantee is all used. */
  private hasTooMuch(roles: Roles, role: Role, owed: Role, less: Resources): boolean {
    const apart = role.path.filter((above) => !owed.path.includes(above));
    return (
      apart.length > 0 &&
      apart.every((above) => {
        const held: Tally = { ...heldIn(this.tree, above.name).held };
        subtract(held, quantitiesOf(less));
        return partOf(held, roles.guaranteeOf(above)) >= 1;
      })
    );
  }

  /** As the master has them: also those that are only used. */
  private rolesWith(totals: readonly Resources[]): Roles {
    const { tree } = this;
    const roles = new Roles();
    for (const total of totals) roles.agentOpened(quantitiesOf(total) as Quantities);
    for (const [name, { guarantee, weight, priority }] of tree.roles)
      roles.set(name, {
        ...DEFAULT_SETTINGS,
        weight,
        priority,
        ...(guarantee !== undefined && { guarantee: readBound(guarantee) }),
      });
    for (const { node } of tree.launches.values()) roles.obtain(node.role ?? DEFAULT_ROLE);
    for (const { queue } of tree.waiting.values()) roles.obtain(queue);
    roles.obtain(DEFAULT_ROLE);
    return roles;
  }

  private isBounded({ queue, resources }: NamedRequest): boolean {
    const { tree } = this;
    const isPart = ({ maximum = '' }: { readonly maximum?: string } = {}) => maximum.endsWith('%');
    return (
      passedBound(tree, queue, { resources, isHeld: false }) !== undefined ||
      queue
        .split('/')
        .some((_, index, parts) => isPart(tree.roles.get(parts.slice(0, index + 1).join('/'))))
    );
  }

  private mayRunOn({ name, constraints }: NamedRequest, place: Place): boolean {
    return (
      new Constraints(constraints).allow(place) &&
      constraints.every((constraint) => {
        const { count, most } = neighbours(this.tree, this.places, name, constraint, place);
        return count < most;
      })
    );
  }
}
