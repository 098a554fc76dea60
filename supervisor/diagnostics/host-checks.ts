/** The checks of `mesozoo doctor` that need no running cluster. They change nothing. */
import { spawnSync } from 'node:child_process';
import { existsSync, globSync, readFileSync, statSync } from 'node:fs';
import { basename, join } from 'node:path';
import { formatDuration, formatMebibytes } from '#protocol/core/format.ts';
import { MIB } from '#protocol/core/units.ts';
import { readMissingLimits } from '#runtime/agent/cgroups/missing-limits.ts';
import { findProgram } from '#runtime/agent/linux/programs.ts';
import { version } from '#runtime/process/version.ts';
import { Systemd } from '../boot/systemd.ts';
import { readCrashReason } from '../children/log-file.ts';
import { findChildren } from '../children/orphans.ts';
import { type DataDirectory, SECRETS_REMEDY } from '../config/data-directory.ts';
import { readSettings } from '../config/settings.ts';
import { formatPath } from '../core/paths.ts';
import { isAlive } from '../core/process-identity.ts';
import { isAgentOnly, readEnrollment } from '../hosts/model/enrollment.ts';
import { describeMultiHostRisk, findNatsServer } from '../nats/nats-server.ts';
import { findRunningNatsServer } from '../nats/running-server.ts';
import { checkDisks } from './disk-checks.ts';
import { collectFindings, error, type Finding, ok, type Verdicts, warning } from './finding.ts';
import { checkPorts } from './port-checks.ts';
import { describeClosedSandboxes, describeSettings } from './settings-checks.ts';

const LOW_MEMORY_MIB = 256;
const OPEN_FILES_MIN = 8192;
const CLOCK_TOLERANCE_MS = 2_000;

/**
 * `portOffset` overrides the saved one. `hasListedDisks` says that the leader's list of problems
 * warns of disks, so that these checks need not. Never rejects.
 */
export function checkHost(
  data: DataDirectory,
  portOffset: number | undefined,
  hasExternalNats = false,
  hasListedDisks = false,
): Promise<Finding[]> {
  return collectFindings({
    versions: checkVersions(data),
    data: checkData(data),
    processes: checkProcesses(data),
    settings: checkSettings(data),
    ports: checkPorts(data, portOffset, hasExternalNats),
    disk: checkDisks(data, hasListedDisks),
    limits: checkLimits(data),
    cgroups: checkCgroups(data),
    engine: checkEngine(data),
    clock: checkClock(data),
  });
}

function* checkVersions(data: DataDirectory): Verdicts {
  const installed = findNatsServer();
  const nats = installed?.version ?? 'not installed';
  yield ok(`mesozoo ${version}, Node ${process.versions.node}, nats-server ${nats}`);
  // This throws if Perl is missing, which `collectFindings` reports as an error of this check.
  findProgram('perl');
  const enrollment = readEnrollment(data);
  // The rest concerns only a host that runs NATS in a cluster which a second host has joined.
  if (!enrollment?.servers.length || isAgentOnly(enrollment)) return;
  const server = findRunningNatsServer(data) ?? installed;
  const risk = server && describeMultiHostRisk(server);
  if (risk !== undefined) yield warning(risk);
}

function* checkData(data: DataDirectory): Verdicts {
  const cluster = data.readCluster();
  if (cluster === undefined)
    return yield warning(`there is no cluster in ${data.path}: name its directory with --data DIR`);
  const { length } = data.readCoords().present;
  if (!isAgentOnly(readEnrollment(data))) {
    const path = data.resolve('secrets.json');
    if (!existsSync(path)) return yield error(`${path} is missing: ${SECRETS_REMEDY}`);
    data.loadSecrets();
    if (statSync(path).mode & 0o077)
      return yield error(`other accounts can access ${path}: run "chmod 600" on it`);
  }
  yield ok(`cluster ${cluster.clusterId} in format ${cluster.format}; coords here: ${length}`);
}

function* checkSettings(data: DataDirectory): Verdicts {
  const text = describeSettings(data, readSettings(data));
  if (text !== undefined) yield ok(text);
  const problem = existsSync(data.resolve('agent-1')) && describeClosedSandboxes(data);
  if (problem) yield warning(problem);
}

function* checkProcesses(data: DataDirectory): Verdicts {
  if (!data.exists()) return;
  const { supervisor } = data.readProcesses();
  const running = [...new Set(findChildren(data).map(({ name }) => name))];
  const remedy = `run "mesozoo up --data ${formatPath(data.path)}"`;
  if (supervisor !== undefined && isAlive(supervisor))
    yield ok(['supervisor', ...running].join(', '));
  else if (running.length === 0) yield error(`nothing is running on this host: ${remedy}`);
  else yield error(`no supervisor would restart ${running.join(', ')}: ${remedy}`);
  for (const file of globSync('logs/{coord,master,agent}-*.log', { cwd: data.path }).sort()) {
    const [name, log] = [basename(file, '.log'), data.resolve(file)];
    const reason = running.includes(name) ? undefined : readCrashReason(log);
    if (reason !== undefined)
      yield error(`${name} has crashed: ${reason}; log: ${formatPath(log)}`);
  }
}

/** The running supervisor may have other limits than this shell. */
function* checkLimits(data: DataDirectory): Verdicts {
  const { supervisor } = data.readProcesses();
  const pid = supervisor !== undefined && isAlive(supervisor) ? supervisor.pid : process.pid;
  const limits = readFileSync(`/proc/${pid}/limits`, 'utf8');
  const readLimit = (name: string) =>
    Number(new RegExp(`^Max ${name} +(\\d+)`, 'm').exec(limits)?.[1] ?? Infinity);
  const openFiles = readLimit('open files');
  const memoryMib = Math.floor(process.availableMemory() / MIB);
  const memory = `${formatMebibytes(memoryMib)} of memory available`;
  const problems = [
    openFiles < OPEN_FILES_MIN &&
      `only ${openFiles} open files, and each client or task needs some: raise "ulimit -n" to ${OPEN_FILES_MIN} or more`,
    readLimit('file size') < Infinity && 'the size of files is limited: set "ulimit -f unlimited"',
    readLimit('cpu time') < Infinity && 'cpu time is limited: set "ulimit -t unlimited"',
    memoryMib < LOW_MEMORY_MIB && `only ${memory}: stop other programs, or run fewer tasks here`,
  ].filter((problem) => problem !== false);
  yield* problems.length > 0 ? problems.map(warning) : [ok(`${openFiles} open files, ${memory}`)];
}

/** Reports what the agents found at their last start. All agents of a host find the same. */
function* checkCgroups(data: DataDirectory): Verdicts {
  // A report is empty if nothing is missing, and undefined if no agent has written it yet.
  const missing = readMissingLimits(data.resolve('agent-1'));
  if (missing === '') yield ok('the memory, cpu and process limits of tasks are enforced');
  else if (missing !== undefined) yield warning(`not enforced for tasks: ${missing}`);
  // Not a warning, because a cluster need not have revocable tasks.
  const unlent = readMissingLimits(data.resolve('agent-1'), 'lending');
  if (unlent !== undefined) yield ok(unlent || 'idle cpus can be lent to revocable tasks');
  const systemd = new Systemd();
  const unit = systemd.findUnit(data.path);
  if (unit !== undefined && !/^Slice=/m.test(readFileSync(join(systemd.directory, unit), 'utf8')))
    yield warning(
      `${unit} has no slice of its own, so its tasks yield to other services: repeat "mesozoo up --at-boot"`,
    );
}

function* checkEngine(data: DataDirectory): Verdicts {
  const [engine, ...gaps] = readMissingLimits(data.resolve('agent-1'), 'engine')?.split('\n') ?? [];
  if (engine) yield* [ok(engine), ...gaps.map(warning)];
}

function* checkClock(data: DataDirectory): Verdicts {
  const writtenMs = globSync(['*.json', 'logs/*.log'], { cwd: data.path }).map(
    (name) => statSync(data.resolve(name)).mtimeMs,
  );
  const behindMs = Math.max(...writtenMs) - Date.now();
  if (behindMs > CLOCK_TOLERANCE_MS)
    return yield warning(
      `the clock is ${formatDuration(behindMs)} behind the last write to ${data.path}: correct it`,
    );
  const args = ['show', '--property=NTPSynchronized', '--value'];
  const answer = spawnSync('timedatectl', args, {
    encoding: 'utf8',
    timeout: 3_000,
  }).stdout?.trim();
  if (answer === 'no')
    yield warning('the clock is not synchronized: run "timedatectl set-ntp true"');
  else
    yield ok(
      answer === 'yes'
        ? 'synchronized'
        : 'not set back; synchronization is unknown without timedatectl',
    );
}
