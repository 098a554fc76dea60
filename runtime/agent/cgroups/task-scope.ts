/**
 * Chooses where an agent under systemd creates cgroups. That is normally a delegated scope beside
 * the agent's unit, which also holds the launcher and the wrappers, and so lasts for as long as the
 * agent or a task runs. See docs/design/agents.md#under-systemd.
 */
import { realpathSync } from 'node:fs';
import { dirname, join } from 'node:path';
import type { Logger } from '#actors/ports/actor.ts';
import { getCurrentAccount } from '../../auth/current-account.ts';
import { computeWeightRatio } from '../../basics/cpu-priority.ts';
import { placeLaunchers } from '../wrapper/launcher.ts';
import { read } from './files.ts';
import { type Placement, prepareBase } from './probe.ts';
import {
  DEFAULT_SLICE,
  deriveScopeName,
  enableLinger,
  enterScope,
  findOwnUnit,
  hasLastingManager,
  readProperties,
  SERVER_SCOPE_PREFIX,
  type Unit,
} from './systemd.ts';

const WRAPPERS_LEAF = 'wrappers';

export interface TaskScopeOptions {
  /** The agent's data directory, which must exist. */
  readonly data: string;
  readonly agentsPerHost: number;
}

/**
 * Call before anything uses the launcher. Returns undefined if systemd does not manage the agent's
 * cgroup. Never rejects.
 */
export async function placeTasks(
  options: TaskScopeOptions,
  log: Logger,
): Promise<Placement | undefined> {
  const unit = findOwnUnit();
  if (unit === undefined) return undefined;
  const { Delegate, DelegateSubgroup, KillMode } = unit.name.startsWith(SERVER_SCOPE_PREFIX)
    ? ({} as Record<string, undefined>)
    : await readProperties(unit, ['Delegate', 'DelegateSubgroup', 'KillMode']);
  if (Delegate === 'yes') {
    // systemd cannot start a process in a cgroup that has controllers enabled for its children.
    const isReused = unit.name.endsWith('.service') && ['process', 'none'].includes(KillMode!);
    if (!isReused || DelegateSubgroup) return { kind: 'delegated', base: unit.directory };
    if (!hasLastingManager(unit)) await enableLinger();
  }
  if (!hasLastingManager(unit))
    return {
      kind: 'refused',
      reason: `the account has no login session of its own: run "loginctl enable-linger ${getCurrentAccount()}" as root, then restart mesozoo`,
    };
  try {
    return { kind: 'scope', base: await openScope(unit, options), leaf: WRAPPERS_LEAF };
  } catch (error) {
    const { message } = error as Error;
    const remedy = 'run "apt install dbus-user-session" as root, log in again, and restart mesozoo';
    if (unit.managerUid !== process.getuid!())
      return { kind: 'refused', reason: `systemd gives no scope, ${message}: ${remedy}` };
    // The slice is not delegated, but it is writable, and limits there are better than none.
    log.warn('no scope for tasks', { error: message, remedy });
    return { kind: 'delegated', base: dirname(unit.directory) };
  }
}

/** Returns the scope's directory. Rejects with UNAVAILABLE. */
function openScope(unit: Unit, { data, agentsPerHost }: TaskScopeOptions): Promise<string> {
  const isSibling = unit.managerUid === process.getuid!();
  const slice = isSibling ? unit.slice : DEFAULT_SLICE;
  const unitWeight = Number(read(join(unit.directory, 'cpu.weight'))) || 100;
  const stopsAfter = isSibling ? unit.name : undefined;
  const scope = {
    // A running scope can change neither its slice nor its order.
    name: deriveScopeName('mesozoo-tasks', realpathSync(data), slice, stopsAfter ?? ''),
    description: `mesozoo tasks of ${realpathSync(data)}`,
    slice,
    stopsAfter,
    cpuWeight: Math.max(1, Math.floor(unitWeight / computeWeightRatio() / agentsPerHost)),
    leaf: WRAPPERS_LEAF,
  };
  // If a launcher is killed while no task runs, the scope ends, and the next launcher starts it again.
  return placeLaunchers(async (pid) => {
    const base = await enterScope(scope, [pid], unit);
    prepareBase(base, WRAPPERS_LEAF);
    return base;
  });
}
