/**
 * Gives a supervisor that was started by hand what the unit of `--at-boot` has: a slice, and in it a
 * high cpu weight. Its agents put the scopes of their tasks beside it.
 */
import { listAncestry, readAllowance } from '#runtime/agent/cgroups/allowance.ts';
import {
  CGROUP_MOUNT,
  DEFAULT_SLICE,
  deriveScopeName,
  enterScope,
  findOwnUnit,
  hasLastingManager,
  readProperties,
  SERVER_CPU_WEIGHT,
  SERVER_SCOPE_PREFIX,
  type Unit,
} from '#runtime/agent/cgroups/systemd.ts';
import { findChildren } from '../children/orphans.ts';
import type { DataDirectory } from '../config/data-directory.ts';
import type { UpOptions } from '../config/options.ts';

/** systemd forces a shutdown after this long in any case. */
const STOP_TIMEOUT_SECONDS = 1800;

/**
 * Moves this process and its running children out of a login session or a terminal's scope. Leaves
 * them in a service, and wherever somebody has arranged cgroups for them. Never rejects.
 */
export async function enterServerScope(data: DataDirectory, options: UpOptions): Promise<void> {
  const { MESOZOO_ISOLATION, MESOZOO_CGROUP_ROOT } = process.env;
  if ((options.isolation ?? MESOZOO_ISOLATION) === 'none' || MESOZOO_CGROUP_ROOT) return;
  const unit = findOwnUnit();
  if (!unit?.name.endsWith('.scope') || !hasLastingManager(unit) || wouldEscapeLimit(unit)) return;
  if ((await readProperties(unit, ['Delegate'])).Delegate === 'yes') return;
  const scope = {
    name: deriveScopeName(SERVER_SCOPE_PREFIX, data.path),
    description: `mesozoo in ${data.path}`,
    slice: DEFAULT_SLICE,
    cpuWeight: SERVER_CPU_WEIGHT,
    // At a shutdown, services need the network and their containers until they have stopped.
    stopsBefore: ['network.target', 'docker.service'],
    stopTimeoutSeconds: STOP_TIMEOUT_SECONDS,
  };
  try {
    // After an upgrade, the children of the previous release are still in the session.
    const isSuccessor = data.readProcesses().supervisor?.pid === process.pid;
    const children = isSuccessor ? findChildren(data).map(({ pid }) => pid) : [];
    await enterScope(scope, [process.pid, ...children], unit);
  } catch {
    // The agent asks the same manager for a scope, and reports the failure with its remedy.
  }
}

function wouldEscapeLimit({ directory }: Unit): boolean {
  const uid = process.getuid!();
  const manager = uid === 0 ? '' : `/user.slice/user-${uid}.slice/user@${uid}.service`;
  const here = readAllowance(listAncestry(directory));
  const there = readAllowance(listAncestry(`${CGROUP_MOUNT}${manager}`));
  return here.cpus < there.cpus || here.memBytes < there.memBytes;
}
