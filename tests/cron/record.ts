/**
 * `npm run record -- cron`: records in recording.json when Debian's cron runs the expressions of
 * cases.ts. Needs apt-get, cc and unshare. The package is only unpacked, and the daemon runs in a
 * private mount namespace.
 */
import { execFileSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { formatRuns, type Period, periods } from './cases.ts';

const VERSION = '3.0pl1-162';
const ISOLATE = `
  mount --bind spool /var/spool && mount -t tmpfs none /run || exit
  [ ! -e /etc/cron.d ] || mount -t tmpfs none /etc/cron.d
  [ ! -e /etc/crontab ] || mount --bind /dev/null /etc/crontab`;

const cwd = mkdtempSync(join(tmpdir(), 'mesozoo-cron-'));
const log = join(cwd, 'log');

function install(): void {
  const script = `apt-get -qq download cron=${VERSION} && dpkg-deb -x cron_*.deb . && cc -shared -fPIC -o virtual-time.so "$0"`;
  execFileSync('sh', ['-c', script, join(import.meta.dirname, 'virtual-time.c')], { cwd });
  mkdirSync(join(cwd, 'spool/cron/crontabs'), { recursive: true });
}

/** Returns the script's stdout. Even `crontab -n` would create directories on the host. */
function runIsolated(script: string, variables: NodeJS.ProcessEnv = {}): string {
  const words = ['--map-root-user', '--mount', 'sh', '-c', `${ISOLATE}\n${script}`];
  const env = { PATH: process.env.PATH, ...variables };
  return execFileSync('unshare', words, { cwd, env, encoding: 'utf8' });
}

function isAccepted(expression: string): boolean {
  writeFileSync(join(cwd, 'line'), `${expression} job\n`);
  return runIsolated('usr/bin/crontab -n line >/dev/null 2>&1; echo $?') === '0\n';
}

/** Runs one daemon through the period, and returns the formatted runs of each expression. */
function runDaemon(period: Period, expressions: readonly string[]): [string, string][] {
  const lines = expressions.map((expression, at) => `${expression} job-${at}\n`);
  writeFileSync(join(cwd, 'spool/cron/crontabs/root'), lines.join(''), { mode: 0o600 });
  writeFileSync(log, '');
  const [FROM, UNTIL] = [period.fromMs, period.untilMs].map((atMs) => String(atMs / 1000));
  runIsolated('LD_PRELOAD=$PWD/virtual-time.so exec usr/sbin/cron -f', {
    TZ: period.timeZone,
    FROM,
    UNTIL,
    LOG: log,
  });
  const runs = readFileSync(log, 'utf8').matchAll(/^(\d+) .* CMD \(.*job-(\d+)\)$/gm);
  const byJob = Map.groupBy(runs, (match) => Number(match[2]));
  return expressions.map((expression, at) => [
    expression,
    formatRuns(period, byJob.get(at)?.map((match) => Number(match[1]) * 1000) ?? []),
  ]);
}

function record(period: Period, acceptedExpressions: ReadonlySet<string>): Record<string, string> {
  const accepted = period.expressions.filter((one) => acceptedExpressions.has(one));
  // After a skipped hour, cron pauses between the jobs that it makes up, so they delay each other.
  const groups = period.name.endsWith('forward') ? accepted.map((one) => [one]) : [accepted];
  const results = new Map(groups.flatMap((group) => runDaemon(period, group)));
  return Object.fromEntries(period.expressions.map((one) => [one, results.get(one) ?? 'refused']));
}

try {
  install();
  const all = new Set(periods.flatMap(({ expressions }) => expressions));
  const accepted = new Set(all.values().filter(isAccepted));
  const recorded = Object.fromEntries(
    periods.map((period) => [period.name, record(period, accepted)]),
  );
  writeFileSync(
    join(import.meta.dirname, 'recording.json'),
    `${JSON.stringify({ cron: VERSION, periods: recorded }, undefined, 2)}\n`,
  );
} finally {
  rmSync(cwd, { recursive: true, force: true });
}
