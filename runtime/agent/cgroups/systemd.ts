/**
 * Finds the systemd unit of this process, and moves processes into transient scopes. Only for hosts
 * with systemd and cgroup v2. See docs/design/agents.md#under-systemd.
 */
import { execFile, spawn, spawnSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { existsSync } from 'node:fs';
import { userInfo } from 'node:os';
import { basename, dirname, join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { promisify } from 'node:util';
import { MesozooError } from '#protocol/core/errors.ts';
import { tryRead } from '../../basics/try-read.ts';
import { read } from './files.ts';

export const CGROUP_MOUNT = '/sys/fs/cgroup';
/** The slice of the first unit of `--at-boot`, and of clusters that are started by hand. */
export const DEFAULT_SLICE = 'mesozoo.slice';
/** The cpu weight of the servers' unit. An ordinary unit has 100. */
export const SERVER_CPU_WEIGHT = 1000;
export const SERVER_SCOPE_PREFIX = 'mesozoo-servers';

const REPLY_TIMEOUT_MS = 30_000;
const POLL_MS = 20;
const ATTEMPTS_MAX = 3;
const MANAGER = [
  'org.freedesktop.systemd1',
  '/org/freedesktop/systemd1',
  'org.freedesktop.systemd1.Manager',
];
/** Matches a unit's cgroup, and the leaf into which an agent has moved the unit's processes. */
const UNIT_PATH =
  /^((?:\/[^/]+\.slice)*(?:\/user@(\d+)\.service(?:\/[^/]+\.slice)*)?\/[^/]+\.(?:service|scope))(?:\/supervisor)?$/;

export interface Unit {
  readonly name: string;
  readonly slice: string;
  /** The unit's cgroup, as an absolute path. */
  readonly directory: string;
  /** The account whose user manager runs the unit, or 0 for the system manager. */
  readonly managerUid: number;
}

export interface Scope {
  readonly name: string;
  readonly slice: string;
  readonly description: string;
  readonly cpuWeight: number;
  /** A unit that systemd stops before the scope at a shutdown. */
  readonly stopsAfter?: string | undefined;
  /** Units that systemd stops only after the scope. */
  readonly stopsBefore?: readonly string[];
  /** The time between systemd's SIGTERM and SIGKILL. Default: that of the manager. */
  readonly stopTimeoutSeconds?: number;
  /** The child cgroup that takes the processes if the scope exists already. */
  readonly leaf?: string;
}

/**
 * Returns undefined without systemd, under cgroup v1, and inside a subtree that another program
 * manages, such as a container or a job of another scheduler.
 */
export function findOwnUnit(): Unit | undefined {
  const isUnified = existsSync(join(CGROUP_MOUNT, 'cgroup.controllers'));
  return isUnified && existsSync('/run/systemd/system') ? parseUnit(readCgroup('self')) : undefined;
}

/** `path` is in the notation of /proc/PID/cgroup. */
export function parseUnit(path: string): Unit | undefined {
  const [, unitPath, uid = 0] = UNIT_PATH.exec(path) ?? [];
  if (unitPath === undefined) return undefined;
  const parent = basename(dirname(unitPath));
  return {
    name: basename(unitPath),
    slice: parent.endsWith('.slice') ? parent : '-.slice',
    directory: join(CGROUP_MOUNT, unitPath),
    managerUid: Number(uid),
  };
}

/** Returns a unit name that differs whenever one of the `parts` does. */
export function deriveScopeName(prefix: string, ...parts: string[]): string {
  return `${prefix}-${createHash('sha256').update(parts.join('\n')).digest('hex').slice(0, 12)}.scope`;
}

/** Returns properties of a unit, without those that its manager does not know or tell. */
export async function readProperties(
  { name, managerUid }: Unit,
  names: readonly string[],
): Promise<Partial<Record<string, string>>> {
  const manager = managerUid === 0 ? '--system' : '--user';
  const args = [manager, 'show', `--property=${names.join()}`, '--', name];
  const output = await runSystemdProgram('systemctl', args).catch(() => '');
  return Object.fromEntries(output.split('\n').map((line) => line.split('=')));
}

/**
 * Returns the time until the system manager kills this process, if it is stopping the unit or the
 * user manager that contains the process. Otherwise returns Infinity. Blocks while it asks.
 */
export function readStopTimeLeftMs(): number {
  const [, name, kind] = /\/([^/]+\.(service|scope))(?:\/|$)/.exec(readCgroup('self')) ?? [];
  if (name === undefined || !existsSync('/run/systemd/system')) return Infinity;
  const label = name.replace(/[^a-z\d]/gi, (each) => `_${each.charCodeAt(0).toString(16)}`);
  const get = (type: string, ...names: string[]) => {
    const object = [MANAGER[0]!, `${MANAGER[1]}/unit/${label}`, `${MANAGER[0]}.${type}`];
    const args = ['--timeout=5', 'get-property', ...object, ...names];
    // Each line has a type code and a value.
    return spawnSync('busctl', args, { encoding: 'utf8' }).stdout?.match(/\S+$/gm) ?? [];
  };
  const [state, sinceUs] = get('Unit', 'ActiveState', 'StateChangeTimestampMonotonic');
  if (state !== '"deactivating"') return Infinity;
  const [timeoutUs = Infinity] = get(kind === 'scope' ? 'Scope' : 'Service', 'TimeoutStopUSec');
  return (Number(sinceUs) + Number(timeoutUs) - Number(process.hrtime.bigint() / 1000n)) / 1000;
}

/**
 * Whether this account's manager stays for as long as `unit` would. A user manager ends with the
 * account's last login session, unless the account lingers.
 */
export function hasLastingManager(unit: Unit): boolean {
  const uid = process.getuid!();
  return uid === 0 || unit.directory.includes(`/user-${uid}.slice/`) || isLingering();
}

/** Starts this account's user manager for good, if polkit allows that, and waits for it. */
export async function enableLinger(): Promise<void> {
  try {
    await runSystemdProgram('loginctl', [
      '--no-ask-password',
      'enable-linger',
      String(process.getuid!()),
    ]);
    await waitFor(() => existsSync(`/run/user/${process.getuid!()}/bus`));
  } catch {
    // The caller checks `hasLastingManager`, and names the command for root.
  }
}

/**
 * Moves processes from `from` into a delegated scope of this account's manager, and starts the
 * scope unless it exists. Returns the scope's cgroup as an absolute path. systemd removes the scope
 * when its last process ends. Rejects with UNAVAILABLE.
 */
export async function enterScope(
  scope: Scope,
  pids: readonly [number, ...number[]],
  from: Unit,
): Promise<string> {
  const holdSession = startSessionHolder(from);
  const findDirectory = () => {
    const [above, below] = readCgroup(pids[0]).split(`/${scope.name}`);
    // The process is not in the scope yet, or it has exited.
    return below === undefined ? undefined : join(CGROUP_MOUNT, above!, scope.name);
  };
  let directory: string | undefined;
  try {
    await startOrAttach(scope, pids);
    // The manager replies when it has queued the start.
    await waitFor(findDirectory);
    directory = findDirectory();
  } finally {
    holdSession(directory && dirname(directory));
  }
  if (directory !== undefined) return directory;
  throw new MesozooError('UNAVAILABLE', `systemd did not start ${scope.name}`);
}

async function startOrAttach(scope: Scope, pids: readonly number[]): Promise<void> {
  const { name, stopsAfter, stopsBefore, stopTimeoutSeconds, leaf = '' } = scope;
  const pidList = [pids.length, ...pids];
  const properties = [
    ['Description', 's', scope.description],
    ['Slice', 's', scope.slice],
    ['PIDs', 'au', ...pidList],
    // This also keeps systemd from stopping the whole scope after one OOM kill.
    ['Delegate', 'b', true],
    ['CPUWeight', 't', scope.cpuWeight],
    ['TasksMax', 't', 2n ** 64n - 1n],
    ['CollectMode', 's', 'inactive-or-failed'],
    ...(stopsAfter === undefined ? [] : [['Before', 'as', 1, stopsAfter]]),
    ...(stopsBefore ? [['After', 'as', stopsBefore.length, ...stopsBefore]] : []),
    ...(stopTimeoutSeconds ? [['TimeoutStopUSec', 't', stopTimeoutSeconds * 1e6]] : []),
  ];
  const start = ['ssa(sv)a(sa(sv))', name, 'fail', properties.length, ...properties.flat(), 0];
  // An existing scope may end between the two calls.
  for (let attempt = 1; ; attempt++)
    try {
      await callManager('StartTransientUnit', start).catch((error) =>
        callManager('AttachProcessesToUnit', ['ssau', name, `/${leaf}`, ...pidList]).catch(() =>
          Promise.reject(error),
        ),
      );
      return;
    } catch (error) {
      if (attempt === ATTEMPTS_MAX) throw error;
      await pause(attempt * 5 * POLL_MS);
    }
}

/**
 * A login session lasts while it has a process, and the user manager lasts while the account has a
 * session. So a shell stays in the session until the slice is empty: what has moved then survives a
 * logout exactly if it would have in the session. Lingering would outlast the cluster, and may need
 * root. Call the result with the slice's directory, or with undefined to end the shell.
 */
function startSessionHolder(from: Unit): (slice: string | undefined) => void {
  if (from.managerUid === process.getuid!() || process.getuid!() === 0 || isLingering())
    return () => undefined;
  const script =
    'read -r slice && while read -r _ populated <"$slice/cgroup.events" && [ "$populated" = 1 ]; do sleep 3; done';
  const shell = spawn('/bin/sh', ['-c', script, 'mesozoo-session-holder'], {
    cwd: '/',
    env: { PATH: process.env.PATH },
    detached: true,
    stdio: ['pipe', 'ignore', 'ignore'],
  });
  // The shell may fail to start, or be killed. The scope then still works, but may end at a logout.
  for (const emitter of [shell, shell.stdin]) emitter.on('error', () => undefined);
  shell.unref();
  return (slice) => shell.stdin.end(slice && `${slice}\n`);
}

function isLingering(): boolean {
  // `userInfo` throws if this uid has no account.
  return tryRead(() => existsSync(join('/var/lib/systemd/linger', userInfo().username))) ?? false;
}

function readCgroup(pid: number | 'self'): string {
  return /^0::(.*)$/m.exec(read(`/proc/${pid}/cgroup`))?.[1] ?? '';
}

async function waitFor(condition: () => unknown): Promise<void> {
  for (let ms = 0; ms < REPLY_TIMEOUT_MS && !condition(); ms += POLL_MS) await pause(POLL_MS);
}

function callManager(method: string, args: readonly unknown[]): Promise<string> {
  const manager = process.getuid!() === 0 ? '--system' : '--user';
  return runSystemdProgram('busctl', [
    manager,
    '--',
    'call',
    ...MANAGER,
    method,
    ...args.map(String),
  ]);
}

/** Rejects with UNAVAILABLE and the program's message. */
export async function runSystemdProgram(program: string, args: readonly string[]): Promise<string> {
  // A service has no XDG_RUNTIME_DIR, and after `su` it may be another account's.
  const env = { PATH: process.env.PATH, XDG_RUNTIME_DIR: `/run/user/${process.getuid!()}` };
  try {
    return (await promisify(execFile)(program, args, { env, timeout: REPLY_TIMEOUT_MS })).stdout;
  } catch (error) {
    const { stderr, message } = error as Error & { stderr?: string };
    throw new MesozooError('UNAVAILABLE', `${program}: ${stderr?.trim() || message}`);
  }
}
