/**
 * The maintenance schedule, as in Mesos: the hosts' maintenance windows, and which hosts are down.
 * A window only warns frameworks; nothing happens until an operator takes the host down. The
 * schedule is persisted.
 */
import { z } from 'zod';
import { MesozooError } from '#protocol/core/errors.ts';
import type { AgentId, FrameworkId } from '#protocol/core/ids.ts';
import { limits } from '#protocol/core/limits.ts';
import type { AclEntry } from '#protocol/znodes/operations.ts';
import { treePaths } from '#protocol/znodes/paths.ts';
import type { WriteGroup } from '../../client/system/bundled-framework.ts';
import { RecordStore } from '../../client/system/record-store.ts';
import type { RecordReader } from '../../client/tree-reader.ts';
import type { Ports } from '../../ports/actor.ts';
import { BoundedMap } from '../../shared/bounded-map.ts';
import type { Agent } from '../model/agent.ts';
import type { AgentMessenger } from './agent-messenger.ts';
import type { AgentRegistry } from './agent-registry.ts';

const machine = z.object({ hostname: z.string().optional(), ip: z.string().optional() });
const time = z.object({ nanoseconds: z.number() });
const window = z.object({
  machine_ids: z.array(machine).readonly(),
  unavailability: z.object({ start: time, duration: time.optional() }),
});
/** Data of `/mesozoo/host-maintenance/schedule`. */
const record = z.object({ windows: z.array(window), down: z.array(z.string()) });

/** Matches the agents that have all of the given fields. */
export type Machine = z.output<typeof machine>;
export type Window = z.output<typeof window>;

interface Answer {
  readonly status: 'UNKNOWN' | 'ACCEPT' | 'DECLINE';
  readonly atMs: number;
}

export interface ScheduledMachine {
  readonly id: Machine;
  readonly unavailability: Window['unavailability'];
  /** The frameworks' answers to this leader's inverse offers. */
  readonly answers: Map<FrameworkId, Answer>;
  isDown: boolean;
}

export interface MaintenanceScheduleDeps extends Pick<Ports, 'clock' | 'log'> {
  readonly agents: AgentRegistry;
  readonly messenger: AgentMessenger;
}

export class MaintenanceSchedule {
  windows: readonly Window[] = [];
  private readonly deps: MaintenanceScheduleDeps;
  private machines = new Map<string, ScheduledMachine>();
  /** Agents that were rejected because their host is down. */
  private readonly rejectedAgents = new Set<AgentId>();
  private readonly znodes = new RecordStore(treePaths.hostMaintenance);

  constructor(deps: MaintenanceScheduleDeps) {
    this.deps = deps;
  }

  all(): readonly ScheduledMachine[] {
    return [...this.machines.values()];
  }

  get(id: Machine): ScheduledMachine | undefined {
    return this.machines.get(getMachineKey(id));
  }

  getUnavailability(agentId: AgentId): Window['unavailability'] | undefined {
    return this.findMatching(this.findMachine(agentId))[0]?.unavailability;
  }

  recordAnswer(agentId: AgentId, frameworkId: FrameworkId, status: Answer['status']): void {
    for (const { answers } of this.findMatching(this.findMachine(agentId))) {
      answers.set(frameworkId, { status, atMs: this.deps.clock.wallMs() });
    }
  }

  /**
   * Whether the agent's host is down. `host` is the address that the agent reports when it
   * registers. Its other messages have no address, so for them we go by its last registration.
   */
  isAgentDown(agentId: AgentId, host?: Machine): boolean {
    if (this.isMachineDown(host)) this.rejectedAgents.add(agentId);
    else if (host !== undefined) this.rejectedAgents.delete(agentId);
    return this.rejectedAgents.has(agentId);
  }

  isMachineDown(host: Machine | undefined): boolean {
    return this.findMatching(host).some(({ isDown }) => isDown);
  }

  /**
   * Replaces all windows; a host may be in only one. Returns the agents whose window has changed.
   * Throws BAD_REQUEST without changing anything.
   */
  update(windows: readonly Window[]): readonly AgentId[] {
    if (Buffer.byteLength(JSON.stringify(windows)) > limits.maintenanceScheduleBytes)
      throw new MesozooError(
        'BAD_REQUEST',
        `a maintenance schedule is limited to ${limits.maintenanceScheduleBytes} bytes: schedule fewer machines at a time`,
      );
    const describe = (id: AgentId) => JSON.stringify(this.getUnavailability(id));
    const before = Array.from(this.deps.agents.all(), ({ id }) => ({ id, was: describe(id) }));
    this.load(windows, this.downKeys());
    this.persist();
    return before.filter(({ id, was }) => describe(id) !== was).map(({ id }) => id);
  }

  /** Marks the hosts as down, and returns the agents that must be evicted. */
  takeDown(machines: readonly ScheduledMachine[]): readonly Agent[] {
    for (const one of machines) one.isDown = true;
    this.persist();
    return [...this.deps.agents.all()].filter(({ id }) =>
      this.isAgentDown(id, this.findMachine(id)),
    );
  }

  /** Removes the hosts from the schedule, and returns the agents whose window has changed. */
  bringUp(machines: readonly ScheduledMachine[]): readonly AgentId[] {
    const up = new Set(machines.map(({ id }) => id));
    const left = this.windows.map(({ machine_ids, unavailability }) => ({
      machine_ids: machine_ids.filter((id) => !up.has(id)),
      unavailability,
    }));
    const changed = this.update(left.filter(({ machine_ids }) => machine_ids.length > 0));
    for (const id of this.rejectedAgents) this.deps.messenger.send(id, { type: 'registerAgain' });
    this.rejectedAgents.clear();
    return changed;
  }

  recover(reader: RecordReader): void {
    this.znodes.recoverAll(reader, (_, data) => {
      const { windows, down } = record.parse(data);
      this.load(windows, down);
    });
  }

  takeChanges(acl: AclEntry[]): readonly WriteGroup[] {
    return this.znodes.takeChanges(acl);
  }

  private load(windows: readonly Window[], downKeys: readonly string[]): void {
    const [before, down] = [this.machines, new Set(downKeys)];
    this.windows = windows;
    this.machines = new Map();
    for (const { machine_ids, unavailability } of windows)
      for (const id of machine_ids) {
        const key = getMachineKey(id);
        const former = before.get(key);
        const isSame = JSON.stringify(former?.unavailability) === JSON.stringify(unavailability);
        const answers = isSame
          ? former!.answers
          : new BoundedMap<FrameworkId, Answer>(limits.frameworks);
        this.machines.set(key, { id, unavailability, answers, isDown: down.has(key) });
      }
  }

  private persist(): void {
    const { windows } = this;
    const down = this.downKeys();
    this.deps.log.info('maintenance schedule updated', {
      machines: this.machines.size,
      down: down.length,
    });
    this.znodes.put('schedule', { windows, down });
  }

  private downKeys(): readonly string[] {
    return [...this.machines].filter(([, { isDown }]) => isDown).map(([key]) => key);
  }

  /** Mesos' API knows a machine by the hostname that its agent reports. */
  private findMachine(agentId: AgentId): Machine | undefined {
    const info = this.deps.agents.get(agentId)?.info;
    return info && { hostname: info.machineName, ip: info.ip };
  }

  /** `host` is undefined for an agent that has not told this leader its address. */
  private findMatching(host: Machine | undefined): readonly ScheduledMachine[] {
    if (host === undefined || this.machines.size === 0) return [];
    const { hostname, ip } = host;
    return [{ hostname, ip }, { hostname }, { ip }].flatMap((id) => this.get(id) ?? []);
  }
}

/** Equal for ids that denote the same host. */
export function getMachineKey({ hostname = '', ip = '' }: Machine): string {
  return `${ip} ${hostname.toLowerCase()}`;
}
