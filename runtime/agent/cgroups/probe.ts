/**
 * Probes which cgroup controllers this process can use: creates a cgroup, writes limits, moves a
 * child process in, and removes it.
 */
import { spawnSync } from 'node:child_process';
import { accessSync, constants, existsSync, mkdirSync } from 'node:fs';
import { availableParallelism } from 'node:os';
import { dirname, join } from 'node:path';
import { readPriorityLevels } from '../../basics/cpu-priority.ts';
import { attachDeviceProgram, DEVICE_PROGRAM } from './device-program.ts';
import { read, readWords, remove, tryToWrite, write } from './files.ts';
import { type Hierarchy, parseHierarchies } from './mounts.ts';
import {
  buildSettings,
  buildWeight,
  getController,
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

const TRIAL_LIMITS = {
  cgroupLimits: { cpus: 1, cpusMax: 0.01, memMiBMax: 64, processesMax: 64 },
  devices: { closed: ['/dev/zero'], given: [] },
};
export const V2_CONTROLLERS = ['memory', 'cpu', 'pids'] as const;
/** The cgroup v2 leaf into which the control plane moves. */
const CONTROL_PLANE_LEAF = 'supervisor';
/** The kernel's ratio between the cpu weights of two adjacent nice values. */
const WEIGHT_PER_NICE_LEVEL = 1.25;

/**
 * `name` is a unique name for the trial cgroup. `root` is the cgroup to create it in, relative to
 * the root of each hierarchy.
 */
export function probe(name: string, root?: string): ProbeResult {
  const all = parseHierarchies(read('/proc/self/mountinfo'), read('/proc/self/cgroup'));
  const first = probeVersion1(all, name, root);
  const unified = all.find(({ version }) => version === 2);
  if (unified === undefined || Object.keys(first.bases).length > 0) return first;
  const second = probeVersion2(unified, name, root);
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

function probeVersion2(hierarchy: Hierarchy, name: string, root?: string): ProbeResult {
  const errors: ByController = {};
  const probed: ProbeResult = { version: 2, bases: {}, errors, files: new Set() };
  const base = root === undefined ? chooseBase(hierarchy) : join(hierarchy.top, root);
  probeController(probed, 'cgroup', base, name);
  if (errors.cgroup === undefined && base === hierarchy.own) vacate(base);
  for (const controller of V2_CONTROLLERS) {
    if (errors.cgroup !== undefined) errors[controller] = errors.cgroup;
    else if (tryToWrite(join(base, 'cgroup.subtree_control'), `+${controller}`))
      probeController(probed, controller, base, name);
    else errors[controller] = `the controller is not delegated to ${base}`;
  }
  if (errors.cgroup !== undefined) errors.devices = errors.cgroup;
  else probeController(probed, 'devices', base, name);
  // Nice values do not count between cgroups, and the leaf is a sibling of the tasks' parent.
  const cpus = availableParallelism() * WEIGHT_PER_NICE_LEVEL ** readPriorityLevels();
  for (const [file, value] of buildWeight(2, cpus))
    tryToWrite(join(base, CONTROL_PLANE_LEAF, file), value);
  return probed;
}

/**
 * A v2 cgroup cannot contain both processes and children with limits, so task cgroups are siblings
 * of the agent's. They are its children if only the agent's own cgroup is delegated, or if it has
 * limits that siblings would escape.
 */
function chooseBase({ top, own }: Hierarchy): string {
  const isLimited = ['memory.max', 'cpu.max'].some((file) => /^\d/.test(read(join(own, file))));
  if (own === top || isLimited) return own;
  try {
    accessSync(join(dirname(own), 'cgroup.procs'), constants.W_OK);
    return dirname(own);
  } catch {
    return own;
  }
}

/**
 * Moves the cgroup's processes into a leaf. The host's root cgroup, which has no `cgroup.type`, may
 * keep its processes.
 */
function vacate(base: string): void {
  if (
    !existsSync(join(base, 'cgroup.type')) ||
    read(join(base, 'cgroup.controllers')).trim() === ''
  )
    return;
  const leaf = join(base, CONTROL_PLANE_LEAF);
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
    // Only these two can reject a process whose owner created the cgroup.
    if (probed.version === 1 && controller === 'cpu') enterWithChild(join(group, 'tasks'));
    else if (controller === 'cgroup') enterWithChild(join(group, 'cgroup.procs'));
    for (const file of writeAll(group, settings)) probed.files.add(file);
    probed.bases[controller] = base;
  } catch (error) {
    probed.errors[controller] = describeError(error as NodeJS.ErrnoException);
  }
  remove(group);
}

function enterWithChild(joinFile: string): void {
  const { status } = spawnSync('/bin/sh', ['-c', 'echo 0 >"$0"', joinFile], { stdio: 'ignore' });
  if (status !== 0) throw new Error('the agent is not permitted to move a process into the cgroup');
}

function writeAll(group: string, settings: Settings): string[] {
  const existing = settings.filter(
    ([file]) => !SWAP_FILES.includes(file) || existsSync(join(group, file)),
  );
  for (const [file, value] of existing) {
    if (file === DEVICE_PROGRAM) attachDeviceProgram(group, String(value));
    else write(join(group, file), value);
  }
  return existing.map(([file]) => file);
}

function describeError({ code, syscall, message }: NodeJS.ErrnoException): string {
  if (code === 'EROFS') return 'cgroups are mounted read-only';
  if (code === 'EACCES' || code === 'EPERM')
    return 'cgroups are not writable: run the agent as root, or delegate a cgroup to it';
  if (code === 'ENOENT' && syscall === 'mkdir')
    return 'the cgroup given by --cgroup-root does not exist';
  return message;
}
