/**
 * The cgroups of one agent. Those of its commands lie in a parent that is named after its data directory, so agents on one
 * machine never meet; the parent is there only while something runs. Why: docs/decisions/0034-the-wrapper-keeps-the-cgroups.md.
 */
import { createHash } from 'node:crypto';
import {
  existsSync,
  readFileSync,
  realpathSync,
  renameSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { availableParallelism } from 'node:os';
import { join } from 'node:path';
import type { Ability } from '../../../actors/agent/resources/abilities.ts';
import type { LaunchSpec } from '../../../actors/ports/processes.ts';
import { groupsIn, remove } from './files.ts';
import { Group } from './group.ts';
import { type ByController, type Controller, type Probed, probe } from './probe.ts';
import { type Settings, settingsOf, weight } from './settings.ts';

export interface CgroupOptions {
  readonly data: string;
  /** With `none` no group is made; those of a former run are still found. */
  readonly isolation?: 'auto' | 'required' | 'none';
  /** The group in which to make them, from the top of each hierarchy on; else where the agent is. */
  readonly cgroupRoot?: string | undefined;
}

/** `parents`, `parent_settings`, `group` and `settings` of groups.pl. */
export type GroupOrder = readonly [string, string, string, string];

export class Cgroups {
  private readonly probed: Probed;
  private readonly parents: ByController;
  /** With those of former runs of the agent, which may have been in other groups themselves. */
  private readonly allParents: readonly ByController[];
  private readonly fields: Record<'parents' | 'withDevices' | 'parentSettings', string>;

  /** Tries what the machine can, which takes a few processes: for the start. `data` must be there. */
  constructor({ data, isolation, cgroupRoot }: CgroupOptions) {
    const name = nameFor(data);
    this.probed =
      isolation === 'none'
        ? { version: 1, bases: {}, refusals: {}, files: new Set() }
        : probe(`${name}-probe`, cgroupRoot);
    this.parents = Object.fromEntries(
      Object.entries(this.probed.bases).map(([controller, base]) => [controller, join(base, name)]),
    );
    this.allParents = withFormer(this.parents, join(data, 'cgroups.json'), name);
    const parents = Object.entries(this.parents);
    this.fields = {
      parents: tabbed(parents.filter(([controller]) => controller !== 'devices')),
      withDevices: tabbed(parents),
      parentSettings: tabbed(this.parentSettings()),
    };
  }

  abilities(): Ability[] {
    const { version, bases, refusals } = this.probed;
    const missing = (controller: Controller) =>
      controller in bases ? undefined : (refusals[controller] ?? '--isolation none');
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

  /** Leaves out what the machine cannot enforce. */
  orderOf(name: string, spec: Pick<LaunchSpec, 'bounds' | 'devices'>): GroupOrder {
    const { version, files } = this.probed;
    const settings = settingsOf(version, spec).filter(([file]) => files.has(file));
    const { parents, withDevices, parentSettings } = this.fields;
    const closesDevices = settings.at(-1)?.[0] === 'devices.deny';
    return [closesDevices ? withDevices : parents, parentSettings, name, tabbed(settings)];
  }

  find(name: string): Group | undefined {
    const there = this.allParents
      .flatMap((parents) => Object.entries(parents))
      .filter(([, parent]) => existsSync(`${parent}/${name}`));
    return there.length === 0 ? undefined : new Group(Object.fromEntries(there), name);
  }

  /** The names of all groups of this agent. Parents that have none are removed. */
  survey(): Set<string> {
    const parents = this.allParents.flatMap((each) => Object.values(each));
    return new Set(parents.filter((parent) => !remove(parent)).flatMap(groupsIn));
  }

  /** Against other processes of the machine all tasks together weigh as one for each cpu. */
  private parentSettings(): Settings {
    const { version, bases } = this.probed;
    const enabled = Object.keys(bases).filter((name) => version === 2 && name !== 'cgroup');
    return [
      ...enabled.map((name) => ['cgroup.subtree_control', `+${name}`] as const),
      ...(bases.cpu === undefined ? [] : weight(version, availableParallelism())),
    ];
  }
}

/** Agents in two containers may have the same path, and a directory that was removed leaves its inode to the next. */
function nameFor(data: string): string {
  const { dev, ino } = statSync(data);
  const hash = createHash('sha256').update(`${dev} ${ino} ${realpathSync(data)}`);
  return `mesozoo-${hash.digest('hex').slice(0, 12)}`;
}

/** Notes them in `file` for the next run. Other names than `name` are those of the agent whose directory was copied. */
function withFormer(parents: ByController, file: string, name: string): ByController[] {
  const noted = readNote(file);
  const former = noted.filter(
    (other) =>
      JSON.stringify(other) !== JSON.stringify(parents) &&
      Object.values(other).some((parent) => parent.endsWith(`/${name}`) && existsSync(parent)),
  );
  const all = Object.keys(parents).length > 0 ? [...former, parents] : former;
  if (JSON.stringify(all) !== JSON.stringify(noted)) {
    writeFileSync(`${file}.new`, JSON.stringify(all), { mode: 0o600 });
    renameSync(`${file}.new`, file);
  }
  return all;
}

/** Only a crash of the machine can damage it, and that leaves no cgroups. */
function readNote(file: string): ByController[] {
  try {
    return JSON.parse(readFileSync(file, 'utf8'));
  } catch {
    return [];
  }
}

function tabbed(pairs: Settings): string {
  return pairs.flat().join('\t');
}
