/** Finds out by trying what this process may do with cgroups: makes a group, writes limits, moves a child in, removes it. */
import { spawnSync } from 'node:child_process';
import { accessSync, constants, existsSync, mkdirSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { read, remove, tryToWrite, wordsIn, write } from './files.ts';
import { type Hierarchy, hierarchiesOf } from './mounts.ts';
import { controllerOf, type Settings, SWAP_FILES, settingsOf, type Version } from './settings.ts';

/** In version 2 `cgroup` stands for the group as such, which finds and counts processes without any controller. */
export type Controller = 'memory' | 'cpu' | 'cpuacct' | 'pids' | 'devices' | 'cgroup';
export type ByController = Partial<Record<Controller, string>>;

export interface Probed {
  readonly version: Version;
  /** The directories in which groups can be made. */
  readonly bases: ByController;
  /** Why not, for the other controllers. */
  readonly refusals: ByController;
  /** Those that could be written. */
  readonly files: Set<string>;
}

const TRIED = {
  bounds: { cpus: 1, cpusMax: 0.01, memMiBMax: 64, processesMax: 64 },
  devices: { closed: ['/dev/zero'], given: [] },
};
const V2_CONTROLLERS = ['memory', 'cpu', 'pids'] as const;

/** `name`: of a group that nobody else makes. `root`: the group to use, from the top of each hierarchy on. */
export function probe(name: string, root?: string): Probed {
  const all = hierarchiesOf(read('/proc/self/mountinfo'), read('/proc/self/cgroup'));
  const first = probeVersion1(all, name, root);
  const unified = all.find(({ version }) => version === 2);
  if (unified === undefined || Object.keys(first.bases).length > 0) return first;
  const second = probeVersion2(unified, name, root);
  return second.bases.cgroup !== undefined || all.length === 1 ? second : first;
}

function probeVersion1(all: readonly Hierarchy[], name: string, root?: string): Probed {
  const probed: Probed = { version: 1, bases: {}, refusals: {}, files: new Set() };
  for (const controller of ['memory', 'cpu', 'cpuacct', 'pids', 'devices'] as const) {
    const found = all.find(({ controllers }) => controllers.includes(controller));
    if (found === undefined) probed.refusals[controller] = 'the controller is not mounted';
    else tryOut(probed, controller, root === undefined ? found.own : join(found.top, root), name);
  }
  return probed;
}

function probeVersion2(hierarchy: Hierarchy, name: string, root?: string): Probed {
  const refusals: ByController = { devices: 'cgroups of version 2 have no list of devices' };
  const probed: Probed = { version: 2, bases: {}, refusals, files: new Set() };
  const base = root === undefined ? baseIn(hierarchy) : join(hierarchy.top, root);
  tryOut(probed, 'cgroup', base, name);
  if (refusals.cgroup === undefined && base === hierarchy.own) vacate(base);
  for (const controller of V2_CONTROLLERS) {
    if (refusals.cgroup !== undefined) refusals[controller] = refusals.cgroup;
    else if (tryToWrite(join(base, 'cgroup.subtree_control'), `+${controller}`))
      tryOut(probed, controller, base, name);
    else refusals[controller] = `the controller is not delegated to ${base}`;
  }
  return probed;
}

/**
 * A group of version 2 cannot have both processes and limited groups, so tasks lie beside the agent. They lie below it
 * where it has been given only its own group, or where that has limits which they would escape.
 */
function baseIn({ top, own }: Hierarchy): string {
  const isLimited = ['memory.max', 'cpu.max'].some((file) => /^\d/.test(read(join(own, file))));
  if (own === top || isLimited) return own;
  try {
    accessSync(join(dirname(own), 'cgroup.procs'), constants.W_OK);
    return dirname(own);
  } catch {
    return own;
  }
}

/** Its processes move one level down. The machine's highest group, which has no type, need not be empty. */
function vacate(base: string): void {
  if (
    !existsSync(join(base, 'cgroup.type')) ||
    read(join(base, 'cgroup.controllers')).trim() === ''
  )
    return;
  const leaf = join(base, 'supervisor');
  mkdirSync(leaf, { recursive: true });
  // They may fork meanwhile.
  for (let round = 0; round < 10; round++)
    for (const pid of wordsIn(join(base, 'cgroup.procs')))
      tryToWrite(join(leaf, 'cgroup.procs'), pid);
}

function tryOut(probed: Probed, controller: Controller, base: string, name: string): void {
  const group = join(base, name);
  const settings = settingsOf(probed.version, TRIED).filter(
    ([file]) => controllerOf(file) === controller,
  );
  try {
    remove(group);
    mkdirSync(group);
    // No other controller refuses a process whose owner has made the group.
    if (probed.version === 1 && controller === 'cpu') enterWithChild(join(group, 'tasks'));
    else if (controller === 'cgroup') enterWithChild(join(group, 'cgroup.procs'));
    for (const file of writeAll(group, settings)) probed.files.add(file);
    probed.bases[controller] = base;
  } catch (error) {
    probed.refusals[controller] = inWords(error as NodeJS.ErrnoException);
  }
  remove(group);
}

function enterWithChild(entrance: string): void {
  const { status } = spawnSync('/bin/sh', ['-c', 'echo 0 >"$0"', entrance], { stdio: 'ignore' });
  if (status !== 0) throw new Error('the cgroup may not be entered from that of the agent');
}

function writeAll(group: string, settings: Settings): string[] {
  const there = settings.filter(
    ([file]) => !SWAP_FILES.includes(file) || existsSync(join(group, file)),
  );
  for (const [file, value] of there) write(join(group, file), value);
  return there.map(([file]) => file);
}

function inWords({ code, syscall, message }: NodeJS.ErrnoException): string {
  if (code === 'EROFS') return 'cgroups are mounted read-only';
  if (code === 'EACCES' || code === 'EPERM')
    return 'cgroups are not writable: run the agent as root, or delegate a cgroup to it';
  if (code === 'ENOENT' && syscall === 'mkdir') return 'the group of --cgroup-root is not there';
  return message;
}
