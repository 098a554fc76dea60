/**
 * Tasks outlive a supervisor that keeps its tasks, as after `systemctl stop`. Until the next
 * start, a transient unit runs `mesozoo down` if the host shuts down, before systemd would signal
 * all their processes at once (docs/design/services.md#shutdown-of-a-host).
 */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { deriveScopeName, findOwnUnit, runSystemdProgram } from '#runtime/agent/cgroups/systemd.ts';
import { HOST_STATE_SCRIPT, isHostStopping } from '#runtime/basics/host-state.ts';
import { readCatalog } from '#runtime/proxy/control.ts';
import { listAgents, mayHaveTasks } from '../children/task-cleanup.ts';
import type { DataDirectory } from '../config/data-directory.ts';
import { isAlive } from '../core/process-identity.ts';
import type { Reporter } from '../core/reporter.ts';
import { quoteWord } from './unit.ts';

const UID = process.getuid?.();
const MANAGER = UID === 0 ? '--system' : '--user';
/** Has a file for each transient unit of the manager; see systemd.unit(5). */
const TRANSIENT_UNITS = `${UID === 0 ? '/run' : `/run/user/${UID}`}/systemd/transient`;
/** The unit also stops when it is removed, which must not stop the cluster. */
const STOP_SCRIPT =
  '[ "$(/bin/sh "$HOST_STATE")" != stopping ] || exec "$PROGRAM" down --data "$DATA"';

/** Call before a supervisor exits. `program` is the `mesozoo` command. Never rejects. */
export async function startShutdownUnit(
  data: DataDirectory,
  program: string,
  reporter: Reporter,
): Promise<void> {
  if (!hasSystemd()) return;
  try {
    // A stop that ends the tasks deletes the catalog.
    const hasServices = readCatalog(data.resolve('proxy')).names.length > 0;
    if (!hasServices && !listAgents(data).some((name) => mayHaveTasks(data, name))) return;
    const { supervisor } = data.readProcesses();
    if ((supervisor && supervisor.pid !== process.pid && isAlive(supervisor)) || isHostStopping())
      return;
    await removeShutdownUnit(data, reporter);
    const { PATH = '' } = process.env;
    const env = {
      PATH,
      STOP_SCRIPT,
      HOST_STATE: HOST_STATE_SCRIPT,
      PROGRAM: program,
      DATA: data.path,
    };
    const properties = [
      'ExecStop=/bin/sh -c ${STOP_SCRIPT}',
      'TimeoutStopSec=infinity',
      `After=network.target docker.service ${(await listScopes()).join(' ')}`,
      `RequiresMountsFor=${quoteWord(data.path)} ${quoteWord(program)}`,
    ];
    await runSystemdProgram('systemd-run', [
      ...[MANAGER, `--unit=${getUnitName(data)}`, '--remain-after-exit', '--collect'],
      `--description=mesozoo tasks left by ${data.path}`,
      ...Object.entries(env).map(([name, value]) => `--setenv=${name}=${value}`),
      ...properties.map((property) => `--property=${property}`),
      '/bin/true',
    ]);
  } catch (error) {
    reporter.warn(
      `a shutdown of this host would not stop the tasks in order (${(error as Error).message}): start the cluster again, or run "mesozoo down" first`,
    );
  }
}

/** Reports a unit that remains. Never rejects. */
export async function removeShutdownUnit(
  data: Pick<DataDirectory, 'path'>,
  reporter: Pick<Reporter, 'warn'>,
  unitDirectory = TRANSIENT_UNITS,
): Promise<void> {
  const name = getUnitName(data);
  // systemctl cannot tell that the unit is missing if the account has no manager.
  const exists = () => existsSync(join(unitDirectory, name));
  // During a shutdown, the caller may be the unit's own command.
  if (!exists() || isHostStopping()) return;
  try {
    await runSystemdProgram('systemctl', [MANAGER, 'stop', name]);
  } catch (error) {
    if (exists())
      reporter.warn(
        `the unit that runs "mesozoo down" at a shutdown of this host was not removed (${(error as Error).message}): run "systemctl ${MANAGER} stop ${name}"`,
      );
  }
}

/** Returns the scopes that may hold tasks or the proxy. systemd stops them after the unit. */
async function listScopes(): Promise<string[]> {
  const args = [MANAGER, 'list-units', '--plain', '--no-legend', '--full', 'mesozoo-*.scope'];
  const scopes = (await runSystemdProgram('systemctl', args)).match(/^\S+/gm) ?? [];
  const own = findOwnUnit()?.name;
  return own?.endsWith('.scope') ? [...scopes, own] : scopes;
}

export function getUnitName({ path }: Pick<DataDirectory, 'path'>): string {
  return deriveScopeName('mesozoo-shutdown', path).replace(/scope$/, 'service');
}

function hasSystemd(): boolean {
  return existsSync('/run/systemd/system');
}
