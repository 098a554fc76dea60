/**
 * Manages the cgroups of one agent. Task cgroups share a parent that is named after the agent's
 * data directory, so agents on one host never collide. The parent is created with the first task, and
 * removed once the agent and its tasks have ended.
 * See docs/design/agents.md#cgroups.
 */

import { createHash } from 'node:crypto';
import { existsSync, realpathSync, statSync } from 'node:fs';
import { availableParallelism } from 'node:os';
import { basename, join } from 'node:path';
import type { Capability } from '#actors/agent/model/capabilities.ts';
import type { LaunchSpec } from '#actors/ports/processes.ts';
import { anyText, list, parseChecked, table } from '#protocol/core/checks.ts';
import { MIB } from '#protocol/core/units.ts';
import { tryReadText } from '../../basics/try-read.ts';
import { replaceFileSync } from '../../storage/blocking-files.ts';
import type { NamedFields } from '../wrapper/request.ts';
import { type Allowance, listAncestry, readAllowance } from './allowance.ts';
import { Cgroup } from './cgroup.ts';
import { listChildCgroups, read, remove, tryToWrite } from './files.ts';
import { IdleParents, raiseOwnCgroup, toIdleParents } from './idle-priority.ts';
import { readOwnHierarchies } from './mounts.ts';
import {
  type ByController,
  type Controller,
  type Placement,
  type ProbeResult,
  probe,
  V2_CONTROLLERS,
} from './probe.ts';
import {
  buildSettings,
  buildSharedLimits,
  buildWeight,
  getController,
  IDLE_FILE,
  type Settings,
} from './settings.ts';

/** The processes and threads that tasks must leave to the servers under a common limit. */
const PROCESSES_RESERVED = 256;
/** Above this part of the memory of all tasks, more of them would soon be killed. */
const MEMORY_NEARLY_FULL = 0.9;

export interface CgroupOptions {
  readonly data: string;
  /** With `none`, no cgroup is created; cgroups from earlier runs of the agent are still found. */
  readonly isolation?: 'auto' | 'required' | 'none';
  /**
   * The cgroup under which task cgroups are created, relative to the root of each hierarchy.
   * Default: derived from the agent's own cgroup.
   */
  readonly cgroupRoot?: string | undefined;
  readonly placement?: Placement | undefined;
}

/** The fields of a wrapper's request from which cgroups.pl creates a command's cgroups. */
export type CgroupRequest = Pick<NamedFields, 'parents' | 'parent_settings' | 'group' | 'settings'>;

export class CgroupManager {
  /** The memory of all tasks together, once `limitAllTasks` has set it. */
  sharedMiB: number | undefined;
  private sharedLimits: Settings = [];
  private unappliedLimits: Settings = [];
  private shared: Allowance = { cpus: 0, memBytes: 0, processes: 0 };
  private readonly aboveTasks: readonly string[];
  private readonly aboveAgent: readonly string[];
  private readonly probed: ProbeResult;
  private readonly parents: ByController;
  /** Includes the parents of earlier agent runs, which may have been started in other cgroups. */
  private readonly allParents: readonly ByController[];
  private readonly idleParents: IdleParents;
  private readonly fields: Record<'parents' | 'withDevices' | 'parentSettings', string>;

  /**
   * Probes the host's cgroup support, which spawns a few processes: call it only at startup. `data`
   * must exist.
   */
  constructor({ data, isolation, cgroupRoot, placement }: CgroupOptions) {
    const name = deriveParentName(data);
    this.probed =
      isolation === 'none'
        ? { version: 1, bases: {}, errors: {}, files: new Set() }
        : probe(`${name}-probe`, cgroupRoot, placement);
    this.aboveTasks = Object.values(this.probed.bases).flatMap(listAncestry);
    const isApart = cgroupRoot !== undefined && this.aboveTasks.length > 0;
    this.aboveAgent = isApart ? [] : readOwnHierarchies().flatMap(({ own }) => listAncestry(own));
    this.parents = Object.fromEntries(
      Object.entries(this.probed.bases).map(([controller, base]) => [controller, join(base, name)]),
    );
    this.allParents = recordParents(this.parents, join(data, 'cgroups.json'), name);
    this.idleParents = new IdleParents(this.allParents);
    this.fields = {
      parents: formatParents(this.parents, false),
      withDevices: formatParents(this.parents, true),
      parentSettings: joinWithTabs(this.parentSettings()),
    };
  }

  /** What the cgroups above the tasks allow, and those above the agent unless `cgroupRoot` is given. */
  readAllowance(): Allowance {
    return readAllowance([...this.aboveTasks, ...this.aboveAgent]);
  }

  getCapabilities(): Capability[] {
    const { version, bases, errors } = this.probed;
    const missing = (controller: Controller) =>
      controller in bases ? undefined : (errors[controller] ?? '--isolation none');
    return [
      {
        name: 'cgroups',
        value: `v${version}`,
        missing: this.fields.parents ? undefined : missing('memory'),
      },
      { name: 'limits.mem', missing: missing('memory'), isRequired: true },
      { name: 'limits.cpus', missing: missing('cpu'), isRequired: true },
      { name: 'limits.processes', missing: missing('pids'), isRequired: true },
      { name: 'limits.devices', missing: missing('devices') },
    ];
  }

  /** Returns why idle priority would not protect other tasks, on a host with this many usable cpus. */
  findIdleObstacle(hostCpus: number): string | undefined {
    const { bases, errors, files } = this.probed;
    if (bases.cpu === undefined) return errors.cpu ?? '--isolation none';
    if (!files.has(IDLE_FILE)) return 'idle priority needs Linux 5.15 or later';
    if (this.readAllowance().cpus < hostCpus)
      return 'revocable tasks would use up the cpu quota of the others: limit the agent with a cpuset (AllowedCPUs=, --cpuset-cpus) or MESOZOO_CPUS instead';
    return undefined;
  }

  /** Whether revocable commands yield to the whole host. Only its top cgroup has a `release_agent`. */
  get isIdleAtTop(): boolean {
    const { version, bases } = this.probed;
    return version === 1 && bases.cpu !== undefined && existsSync(join(bases.cpu, 'release_agent'));
  }

  /** Returns the parent for a revocable container, which needs `isIdleAtTop`. Throws LAUNCH_FAILED. */
  createContainerParent(sandbox: string): string {
    return `/${basename(this.idleParents.create(sandbox))}`;
  }

  /** See `IdleParents.restore`. Does nothing for a container that was never revocable. */
  restoreContainerParent(sandbox: string): void {
    this.idleParents.restore(sandbox);
  }

  /** Ends the idle priority of the command whose cgroups are called `name`. */
  raisePriority(sandbox: string, name: string, cpus: number): void {
    if (this.idleParents.raise(sandbox, cpus)) this.updateParentWeight();
    for (const { cgroup } of this.allParents) if (cgroup) raiseOwnCgroup(join(cgroup, name), cpus);
  }

  /** Call when a command has ended or failed to start, and again when its container is removed. */
  release(sandbox: string, isContainer = false): void {
    if (this.idleParents.release(sandbox, isContainer)) this.updateParentWeight();
  }

  isNearMemoryLimit(): boolean {
    const { memBytes = 0 } = new Cgroup(this.parents, '').readMemoryUsage() ?? {};
    return memBytes > (this.sharedMiB ?? Infinity) * MIB * MEMORY_NEARLY_FULL;
  }

  /**
   * Limits all tasks together to the memory that the agent offers, if that is not 0, and to this
   * agent's share of the other limits. Call before the first launch. A later call lowers no limit,
   * because that could end tasks that were admitted under the earlier one.
   */
  limitAllTasks(offeredMiB: number, agentsPerHost = 1): void {
    const { parents, shared } = this;
    const [allowance, baseAllowance] = [this.readAllowance(), readAllowance(this.aboveTasks)];
    const { processes } = baseAllowance;
    // Under systemd, tasks run in a scope outside the agent's unit, and would escape a cpu quota
    // that the operator has set on that unit. If that quota is the lower one, we repeat it for the
    // tasks.
    const cpus = allowance.cpus < baseAllowance.cpus ? allowance.cpus : Infinity;
    const unreserved = Math.max(processes - PROCESSES_RESERVED, processes / 2);
    this.sharedMiB = Math.max(this.sharedMiB ?? 0, offeredMiB) || undefined;
    this.shared = {
      cpus: Math.max(shared.cpus, cpus / agentsPerHost),
      memBytes: (this.sharedMiB ?? Infinity) * MIB,
      processes: Math.max(shared.processes, unreserved / agentsPerHost),
    };
    const limits = buildSharedLimits(this.probed.version, this.shared).filter(
      ([file]) => getController(file) in parents,
    );
    this.sharedLimits = limits;
    this.fields.parentSettings = joinWithTabs(this.parentSettings());
    this.unappliedLimits = limits;
    this.applyLimits();
  }

  /**
   * The parent exists already if tasks have survived a restart. A memory limit below their present
   * use would kill them, so it waits for a later launch.
   */
  private applyLimits(): void {
    const { parents } = this;
    const usageFile = this.probed.version === 1 ? 'memory.usage_in_bytes' : 'memory.current';
    const isBelowUse = ([file, value]: Settings[number]) =>
      getController(file) === 'memory' &&
      Number(value) > 0 &&
      Number(read(`${parents.memory}/${usageFile}`)) > Number(value);
    const waiting = this.unappliedLimits.filter(isBelowUse);
    // With cgroup v1 the kernel frees cached pages, and refuses the limit if that is not enough.
    for (const [file, value] of this.unappliedLimits)
      if (file !== 'memory.max' || waiting.length === 0)
        tryToWrite(`${parents[getController(file) as Controller]}/${file}`, value);
    this.unappliedLimits = waiting;
  }

  /**
   * Builds the wrapper's cgroup request, omitting limits that the host cannot enforce. Throws
   * LAUNCH_FAILED.
   */
  buildRequest(
    name: string,
    spec: Pick<LaunchSpec, 'sandbox' | 'cgroupLimits' | 'devices' | 'isRevocable'>,
  ): CgroupRequest {
    this.applyLimits();
    const { version, files } = this.probed;
    const settings = buildSettings(version, spec).filter(([file]) => files.has(file));
    const { parents, withDevices, parentSettings } = this.fields;
    // Under cgroup v1, only a command that is denied a device, such as another task's GPU, gets a
    // cgroup in the devices hierarchy. The denials are the last settings.
    const closesDevices = settings.at(-1)?.[0] === 'devices.deny';
    const idle = [IDLE_FILE, 1] as const;
    // A revocable task runs on cpus that other tasks leave unused, with idle priority. An idle
    // cgroup yields only to its siblings, so with cgroup v1 the task gets an idle parent beside
    // that of all other tasks. With v2 it would escape their common memory limit there.
    if (spec.isRevocable && version === 1) {
      this.idleParents.create(spec.sandbox);
      const own = formatParents(toIdleParents(this.parents, spec.sandbox), closesDevices);
      const shared = joinWithTabs([idle, ...this.sharedLimits]);
      return {
        parents: own,
        parent_settings: shared,
        group: name,
        settings: joinWithTabs(settings),
      };
    }
    if (spec.isRevocable) settings.push(idle);
    return {
      parents: closesDevices ? withDevices : parents,
      parent_settings: parentSettings,
      group: name,
      settings: joinWithTabs(settings),
    };
  }

  /**
   * Returns undefined if the command has no cgroups: they are turned off or unusable on this host,
   * or the command has ended and they have been removed.
   */
  find(sandbox: string, name: string): Cgroup | undefined {
    const existing = this.allParents
      .flatMap((parents) => [parents, toIdleParents(parents, sandbox)])
      .flatMap((parents) => Object.entries(parents))
      .filter(([, parent]) => existsSync(`${parent}/${name}`));
    return existing.length === 0 ? undefined : new Cgroup(Object.fromEntries(existing), name);
  }

  /** Returns the names of all cgroups of this agent, and removes empty parents. */
  listAndPrune(): Set<string> {
    const parents = this.allParents.flatMap((each) => Object.values(each));
    const names = parents.filter((parent) => !remove(parent)).flatMap(listChildCgroups);
    return new Set([...names, ...this.idleParents.listAndPrune()]);
  }

  private updateParentWeight(): void {
    this.fields.parentSettings = joinWithTabs(this.parentSettings());
    for (const [file, value] of this.buildParentWeight())
      tryToWrite(`${this.parents.cpu}/${file}`, value);
  }

  /**
   * Relative to the host's other processes, all tasks together have the CPU weight of one process
   * per CPU. Promoted tasks outside the parent have their part of it.
   */
  private buildParentWeight(): Settings {
    const cpus = Math.max(1, availableParallelism() - this.idleParents.promotedCpus);
    return this.parents.cpu === undefined ? [] : buildWeight(this.probed.version, cpus);
  }

  private parentSettings(): Settings {
    const { version, bases } = this.probed;
    const enabled = V2_CONTROLLERS.filter((name) => version === 2 && name in bases);
    return [
      ...enabled.map((name) => ['cgroup.subtree_control', `+${name}`] as const),
      ...this.buildParentWeight(),
      ...this.sharedLimits,
    ];
  }
}

/**
 * Hashes both path and inode: agents in two containers may have the same path, and the inode of a
 * deleted directory is reused.
 */
function deriveParentName(data: string): string {
  const { dev, ino } = statSync(data);
  const hash = createHash('sha256').update(`${dev} ${ino} ${realpathSync(data)}`);
  return `mesozoo-${hash.digest('hex').slice(0, 12)}`;
}

/**
 * Returns the current parents and those of earlier runs, and saves the list in `file`. Entries with
 * another name than `name` belong to an agent whose data directory was copied, and are ignored.
 */
function recordParents(parents: ByController, file: string, name: string): ByController[] {
  const saved = readSavedParents(file);
  const former = saved.filter(
    (other) =>
      JSON.stringify(other) !== JSON.stringify(parents) &&
      Object.values(other).some((parent) => parent.endsWith(`/${name}`) && existsSync(parent)),
  );
  // There is nothing new to save, and a cleanup must work on a read-only disk.
  if (Object.keys(parents).length === 0) return former;
  const all = [...former, parents];
  if (JSON.stringify(all) !== JSON.stringify(saved)) replaceFileSync(file, JSON.stringify(all));
  return all;
}

/**
 * An unreadable file counts as empty: only a host crash can corrupt it, and no cgroup survives
 * that.
 */
function readSavedParents(file: string): readonly ByController[] {
  return parseChecked(tryReadText(file) ?? '', list(table(anyText))) ?? [];
}

function formatParents(parents: ByController, withDevices: boolean): string {
  const all = Object.entries(parents);
  return joinWithTabs(all.filter(([controller]) => withDevices || controller !== 'devices'));
}

function joinWithTabs(pairs: Settings): string {
  return pairs.flat().join('\t');
}
