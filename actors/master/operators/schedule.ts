/**
 * When machines are to be maintained, and which of them are down. A window only warns frameworks: nothing happens when
 * its time comes, until an operator takes the machine down. Kept in the tree for the next leader.
 */
import { z } from 'zod';
import { MesozooError } from '../../../protocol/core/errors.ts';
import type { AgentId, FrameworkId } from '../../../protocol/core/ids.ts';
import { limits } from '../../../protocol/core/limits.ts';
import type { AclEntry } from '../../../protocol/znodes/operations.ts';
import { treePaths } from '../../../protocol/znodes/paths.ts';
import type { TreeReader } from '../../client/tree-reader.ts';
import type { Clock, Logger } from '../../ports/actor.ts';
import type { WriteGroup } from '../../shared/scheduler/bundled.ts';
import type { Agent, Agents } from '../agents/agents.ts';
import type { Orders } from '../agents/orders.ts';
import { TreeRecords } from '../leadership/tree-records.ts';

const machine = z.object({ hostname: z.string().optional(), ip: z.string().optional() });
const time = z.object({ nanoseconds: z.number() });
const window = z.object({
  machine_ids: z.array(machine).readonly(),
  unavailability: z.object({ start: time, duration: time.optional() }),
});
/** Data of `/mesozoo/machines/schedule`. */
const record = z.object({ windows: z.array(window), down: z.array(z.string()) });

/** It means the agents that have all that it names. */
export type Machine = z.output<typeof machine>;
export type Window = z.output<typeof window>;

interface Answer {
  readonly status: 'UNKNOWN' | 'ACCEPT' | 'DECLINE';
  readonly atMs: number;
}

export interface ScheduledMachine {
  readonly id: Machine;
  readonly unavailability: Window['unavailability'];
  /** Whether frameworks can do without it, as they have told this leader. */
  readonly answers: Map<FrameworkId, Answer>;
  isDown: boolean;
}

export interface ScheduleDeps {
  readonly clock: Clock;
  readonly log: Logger;
  readonly agents: Agents;
  readonly orders: Orders;
  /** Its window is another one. */
  readonly changed: (agentId: AgentId) => void;
  readonly expel: (agent: Agent, why: string) => void;
}

export class Schedule {
  windows: readonly Window[] = [];
  private readonly deps: ScheduleDeps;
  private machines = new Map<string, ScheduledMachine>();
  /** Agents of machines that are down. */
  private readonly turnedAway = new Set<AgentId>();
  private readonly kept = new TreeRecords<'schedule'>(treePaths.machines);

  constructor(deps: ScheduleDeps) {
    this.deps = deps;
  }

  all(): readonly ScheduledMachine[] {
    return [...this.machines.values()];
  }

  get(id: Machine): ScheduledMachine | undefined {
    return this.machines.get(machineKey(id));
  }

  unavailabilityOf(agentId: AgentId): Window['unavailability'] | undefined {
    return this.machinesOf(this.deps.agents.get(agentId)?.info)[0]?.unavailability;
  }

  answered(agentId: AgentId, frameworkId: FrameworkId, status: Answer['status']): void {
    for (const { answers } of this.machinesOf(this.deps.agents.get(agentId)?.info)) {
      answers.set(frameworkId, { status, atMs: this.deps.clock.wallMs() });
      if (answers.size > limits.frameworks) answers.delete(answers.keys().next().value!);
    }
  }

  /** `place`: where it says that it runs, when it registers. */
  turnsAway(agentId: AgentId, place?: Machine): boolean {
    if (this.machinesOf(place).some(({ isDown }) => isDown)) this.turnedAway.add(agentId);
    else if (place !== undefined) this.turnedAway.delete(agentId);
    return this.turnedAway.has(agentId);
  }

  /** In place of all windows; each machine stands in one. Throws BAD_REQUEST, and then nothing has changed. */
  update(windows: readonly Window[]): void {
    if (Buffer.byteLength(JSON.stringify(windows)) > limits.maintenanceScheduleBytes)
      throw new MesozooError(
        'BAD_REQUEST',
        `a schedule has ${limits.maintenanceScheduleBytes} bytes at most: plan fewer machines at a time`,
      );
    const told = (id: AgentId) => JSON.stringify(this.unavailabilityOf(id));
    const before = Array.from(this.deps.agents.all(), ({ id }) => ({ id, was: told(id) }));
    this.take(windows, this.downKeys());
    this.keep();
    for (const { id, was } of before) if (told(id) !== was) this.deps.changed(id);
  }

  /** What runs on them is lost, and their agents are turned away. */
  takeDown(machines: readonly ScheduledMachine[]): void {
    for (const one of machines) one.isDown = true;
    this.keep();
    for (const agent of [...this.deps.agents.all()])
      if (this.turnsAway(agent.id, agent.info))
        this.deps.expel(agent, `the machine of the agent ${agent.id} is down for maintenance`);
  }

  /** They leave the schedule. */
  bringUp(machines: readonly ScheduledMachine[]): void {
    const up = new Set(machines.map(({ id }) => id));
    const left = this.windows.map(({ machine_ids, unavailability }) => ({
      machine_ids: machine_ids.filter((id) => !up.has(id)),
      unavailability,
    }));
    this.update(left.filter(({ machine_ids }) => machine_ids.length > 0));
    for (const id of this.turnedAway) this.deps.orders.send(id, { type: 'registerAgain' });
    this.turnedAway.clear();
  }

  recover(reader: Pick<TreeReader, 'get' | 'children'>): void {
    this.kept.recover(
      reader,
      (_, data) => {
        const { windows, down } = record.parse(data);
        this.take(windows, down);
      },
      (_, error) =>
        this.deps.log.error('maintenance schedule is not readable', { error: String(error) }),
    );
  }

  takeChanges(acl: AclEntry[]): readonly WriteGroup[] {
    return this.kept.takeChanges(acl);
  }

  private take(windows: readonly Window[], downKeys: readonly string[]): void {
    const [before, down] = [this.machines, new Set(downKeys)];
    this.windows = windows;
    this.machines = new Map();
    for (const { machine_ids, unavailability } of windows)
      for (const id of machine_ids) {
        const key = machineKey(id);
        const former = before.get(key);
        const isSame = JSON.stringify(former?.unavailability) === JSON.stringify(unavailability);
        const answers = isSame ? former!.answers : new Map();
        this.machines.set(key, { id, unavailability, answers, isDown: down.has(key) });
      }
  }

  private keep(): void {
    const { windows } = this;
    const down = this.downKeys();
    this.deps.log.info('operator plans maintenance', {
      machines: this.machines.size,
      down: down.length,
    });
    this.kept.set('schedule', { windows, down });
  }

  private downKeys(): readonly string[] {
    return [...this.machines].filter(([, { isDown }]) => isDown).map(([key]) => key);
  }

  private machinesOf(place: Machine | undefined): readonly ScheduledMachine[] {
    if (place === undefined || this.machines.size === 0) return [];
    const { hostname, ip } = place;
    return [{ hostname, ip }, { hostname }, { ip }].flatMap((id) => this.get(id) ?? []);
  }
}

/** Of ids that mean the same machine. */
export function machineKey({ hostname = '', ip = '' }: Machine): string {
  return `${ip} ${hostname.toLowerCase()}`;
}
