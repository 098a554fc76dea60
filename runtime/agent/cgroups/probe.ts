/**
 * Probes which cgroup controllers this process can use: creates a cgroup, writes limits, moves a
 * child process in, and removes it.
 */
import { spawnSync } from 'node:child_process';
import { accessSync, constants, existsSync, mkdirSync } from 'node:fs';
import { availableParallelism } from 'node:os';
import { dirname, join } from 'node:path';
import { getCurrentAccount } from '../../auth/current-account.ts';
import { computeWeightRatio } from '../../basics/cpu-priority.ts';
import { succeeds } from '../../basics/try-read.ts';
import { attachDeviceProgram, DEVICE_PROGRAM } from './device-program.ts';
import { read, readWords, remove, tryToWrite, write } from './files.ts';
import { type Hierarchy, readOwnHierarchies } from './mounts.ts';
import {
  buildSettings,
  buildWeight,
  getController,
  IDLE_FILE,
  type Settings,
  SWAP_FILES,
  type Version,
} from './settings.ts';

/**
 * In cgroup v2, `cgroup` means the core interface, which tracks processes and CPU time without any
 * controller, and `devices` stands for a BPF program.
 */
export type Controller = 'memory' | 'cpu' | 'cpuacct' | 'pids' | 'devices' | 'cgroup';
export type ByController = Partial<Record<Controller, string>>;

export interface ProbeResult {
  readonly version: Version;
  /** For each usable controller, the directory in which cgroups can be created. */
  readonly bases: ByController;
  /** For each other controller, the reason why it is unusable. */
  readonly errors: ByController;
  /** The control files that were writable. */
  readonly files: Set<string>;
}

/** What systemd grants an agent (task-scope.ts). `base` is the directory for its cgroups. */
export type Placement =
  /** The launcher is in `leaf` of the scope, and the agent is outside. */
  | { readonly kind: 'scope'; readonly base: string; readonly leaf: string }
  /** The agent itself is in `base` or below it. */
  | { readonly kind: 'delegated'; readonly base: string }
  | { readonly kind: 'refused'; readonly reason: string };

const TRIAL_LIMITS = {
  cgroupLimits: { cpus: 1, cpusMax: 0.01, memMiBMax: 64, processesMax: 64 },
  devices: { closed: ['/dev/zero'], given: [] },
};
export const V2_CONTROLLERS = ['memory', 'cpu', 'pids'] as const;
/** The cgroup v2 leaf into which the control plane moves. */
const CONTROL_PLANE_LEAF = 'supervisor';

/**
 * `name` is a unique name for the trial cgroup. `root` is the cgroup to create it in, relative to
 * the root of each hierarchy.
 */
export function probe(name: string, root?: string, placement?: Placement): ProbeResult {
  if (placement?.kind === 'refused') {
    const errors = [...V2_CONTROLLERS, 'devices'].map((each) => [each, placement.reason]);
    return { version: 2, bases: {}, errors: Object.fromEntries(errors), files: new Set() };
  }
  const all = readOwnHierarchies();
  const first = probeVersion1(all, name, root);
  const unified = all.find(({ version }) => version === 2);
  if (unified === undefined || Object.keys(first.bases).length > 0) return first;
  const second = probeVersion2(unified, name, root, placement);
  // If neither version works, we report the errors of v1 on a host that mounts both.
  return second.bases.cgroup !== undefined || all.length === 1 ? second : first;
}

function probeVersion1(all: readonly Hierarchy[], name: string, root?: string): ProbeResult {
  const probed: ProbeResult = { version: 1, bases: {}, errors: {}, files: new Set() };
  for (const controller of ['memory', 'cpu', 'cpuacct', 'pids', 'devices'] as const) {
    const found = all.find(({ controllers }) => controllers.includes(controller));
    if (found === undefined) probed.errors[controller] = 'the controller is not mounted';
    else
      probeController(
        probed,
        controller,
        root === undefined ? found.own : join(found.top, root),
        name,
      );
  }
  return probed;
}

function probeVersion2(
  hierarchy: Hierarchy,
  name: string,
  root?: string,
  placement?: Exclude<Placement, { kind: 'refused' }>,
): ProbeResult {
  const errors: ByController = {};
  const probed: ProbeResult = { version: 2, bases: {}, errors, files: new Set() };
  const base =
    root === undefined ? (placement?.base ?? chooseBase(hierarchy)) : join(hierarchy.top, root);
  const leaf = placement?.kind === 'scope' ? placement.leaf : CONTROL_PLANE_LEAF;
  // If the agent runs outside the user manager that owns the scope, the kernel does not let its
  // child enter the scope, and the trial would fail. We skip it, because tasks are started by the
  // launcher, which is inside already.
  if (placement?.kind === 'scope') probed.bases.cgroup = base;
  else probeController(probed, 'cgroup', base, name);
  if (errors.cgroup === undefined && base === hierarchy.own) vacate(base, leaf);
  for (const controller of V2_CONTROLLERS) {
    if (errors.cgroup !== undefined) errors[controller] = errors.cgroup;
    else if (tryToWrite(join(base, 'cgroup.subtree_control'), `+${controller}`))
      probeController(probed, controller, base, name);
    else errors[controller] = describeMissingController(base);
  }
  if (errors.cgroup !== undefined) errors.devices = errors.cgroup;
  else probeController(probed, 'devices', base, name);
  raiseWeight(join(base, leaf));
  return probed;
}

/** Lets a new scope have children with limits. Its processes move into `leaf`. */
export function prepareBase(base: string, leaf: string): void {
  mkdirSync(join(base, leaf), { recursive: true });
  vacate(base, leaf);
  for (const controller of V2_CONTROLLERS)
    tryToWrite(join(base, 'cgroup.subtree_control'), `+${controller}`);
  raiseWeight(join(base, leaf));
}

/** The leaf is a sibling of the tasks' parent, which has the weight of one process per cpu. */
function raiseWeight(leaf: string): void {
  for (const [file, value] of buildWeight(2, availableParallelism() * computeWeightRatio()))
    tryToWrite(join(leaf, file), value);
}

/**
 * A v2 cgroup cannot contain both processes and children with limits, so task cgroups are siblings
 * of the agent's. They are its children if only the agent's own cgroup is delegated, or if it has
 * limits that siblings would escape.
 */
function chooseBase({ top, own }: Hierarchy): string {
  const isLimited = ['memory.max', 'cpu.max'].some((file) => /^\d/.test(read(join(own, file))));
  if (own === top || isLimited) return own;
  const parent = dirname(own);
  return succeeds(() => accessSync(join(parent, 'cgroup.procs'), constants.W_OK)) ? parent : own;
}

/**
 * Moves the cgroup's processes into a leaf. The host's root cgroup, which has no `cgroup.type`, may
 * keep its processes. A cgroup without controllers needs no leaf, because its children can have no
 * limits anyway.
 */
function vacate(base: string, leafName: string): void {
  if (
    !existsSync(join(base, 'cgroup.type')) ||
    read(join(base, 'cgroup.controllers')).trim() === ''
  )
    return;
  const leaf = join(base, leafName);
  mkdirSync(leaf, { recursive: true });
  // Repeat, because the processes may fork meanwhile.
  for (let round = 0; round < 10; round++)
    for (const pid of readWords(join(base, 'cgroup.procs')))
      tryToWrite(join(leaf, 'cgroup.procs'), pid);
}

function probeController(
  probed: ProbeResult,
  controller: Controller,
  base: string,
  name: string,
): void {
  const group = join(base, name);
  const settings = buildSettings(probed.version, TRIAL_LIMITS).filter(
    ([file]) => getController(file) === controller,
  );
  try {
    remove(group);
    mkdirSync(group);
    // Only these two can reject a process whose owner created the cgroup. The cpu controller of v1
    // rejects a real-time process if the kernel budgets real-time cpu per cgroup, because a new one
    // has no budget. In v2, a move needs write access to `cgroup.procs` in the common ancestor of
    // both cgroups, which we may lack if the agent runs outside the delegated subtree.
    if (probed.version === 1 && controller === 'cpu') enterWithChild(join(group, 'tasks'));
    else if (controller === 'cgroup') enterWithChild(join(group, 'cgroup.procs'));
    for (const file of writeAll(group, settings)) probed.files.add(file);
    if (controller === 'cpu' && tryToWrite(join(group, IDLE_FILE), 1)) probed.files.add(IDLE_FILE);
    probed.bases[controller] = base;
  } catch (error) {
    probed.errors[controller] = describeError(error as NodeJS.ErrnoException, probed.version);
  }
  remove(group);
}

function enterWithChild(joinFile: string): void {
  const { status } = spawnSync('/bin/sh', ['-c', 'echo 0 >"$0"', joinFile], { stdio: 'ignore' });
  if (status !== 0) throw new Error('the agent is not permitted to move a process into the cgroup');
}

function writeAll(group: string, settings: Settings): string[] {
  // A kernel without swap accounting has no swap files, but the memory controller is still usable.
  const existing = settings.filter(
    ([file]) => !SWAP_FILES.includes(file) || existsSync(join(group, file)),
  );
  for (const [file, value] of existing) {
    if (file === DEVICE_PROGRAM) attachDeviceProgram(group, String(value));
    else write(join(group, file), value);
  }
  return existing.map(([file]) => file);
}

function describeMissingController(base: string): string {
  const remedy = base.includes('/user@')
    ? ': as root, add "Delegate=cpu memory pids" to [Service] with "systemctl edit user@.service", and reboot'
    : '';
  return `the controller is not delegated to ${base}${remedy}`;
}

function describeMissingRight(version: Version): string {
  if (version === 2)
    return 'start mesozoo as root, or with "systemd-run --user --scope -p Delegate=yes mesozoo up"';
  const account = getCurrentAccount();
  return `as root, run "install -d -o ${account} /sys/fs/cgroup/{memory,cpu,cpuacct,pids}/${account}", then start mesozoo with MESOZOO_CGROUP_ROOT=/${account}`;
}

function describeError(
  { code, syscall, message }: NodeJS.ErrnoException,
  version: Version,
): string {
  if (code === 'EROFS')
    return 'cgroups are mounted read-only: start the container with "--privileged", or run the agent on the host';
  if (code === 'EACCES' || code === 'EPERM')
    return `cgroups are not writable: ${describeMissingRight(version)}`;
  if (code === 'ENOENT' && syscall === 'mkdir')
    return 'the cgroup given by --cgroup-root does not exist';
  return message;
}
