/**
 * Starts a cluster with everything that a careless caller could pass on, and compares what a user's
 * processes then have with the list in runtime/agent/wrapper/inheritance.pl. Needs root.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'vitest';
import { getKernelNumbers } from '#runtime/agent/wrapper/kernel-numbers.ts';

export interface TestAccount {
  readonly uid: number;
  readonly gid: number;
  /** With `gid`. */
  readonly groups: readonly number[];
}

/** Runs `mesozoo` as the account, and resolves with its output. Rejects if it fails. */
export type RunAsAccount = (...args: string[]) => Promise<string>;

const NUMBERS = Object.fromEntries(getKernelNumbers().map((pair) => pair.split('=')));
const MEMLOCK_BYTES = 1024 * 1024;
const OPEN_FILES = 4000;
const KEYRING = 'mesozoo-test-of-root';
const REAL_TIME_SIGNAL = 40;
const START_TIMEOUT_MS = 60_000;

/**
 * Returns a command line that runs `argv` with a private file of `directory` on descriptor 200, and
 * with groups, capabilities, limits, priorities, a keyring, a umask and a variable of its own.
 */
export function wrapWithInheritance(argv: readonly string[], directory: string): string[] {
  const file = join(directory, 'private');
  writeFileSync(file, 'only for root\n', { mode: 0o600 });
  const script = `exec 200<"$0"; umask 027; export AGENT_SECRET=private
prlimit --pid $$ --memlock=${MEMLOCK_BYTES} --nofile=${OPEN_FILES}
# A container may deny these even to root.
prlimit --pid $$ --nice=30 --rtprio=5 2>/dev/null
ionice -c 2 -n 0 -p $$
exec "$@"`;
  const perl = `syscall ${NUMBERS.keyctl}, 1, my $name = '${KEYRING}';
$SIG{NUM${REAL_TIME_SIGNAL}} = 'IGNORE'; exec @ARGV`;
  return [
    ...['bash', '-c', script, file, 'perl', '-e', perl, '--'],
    ...['setpriv', '--groups=4,6', '--securebits=+no_setuid_fixup'],
    ...['--inh-caps=+dac_override', '--ambient-caps=+dac_override', '--', ...argv],
  ];
}

/** A Perl program that prints `NAME: VALUE` lines. It looks at its descriptors before it opens any. */
export const REPORT_PROGRAM = String.raw`
print 'descriptors: ', join(' ', grep { -l "/proc/self/fd/$_" } 0 .. 1023), "\n";
sub slurp { open my $file, '<', "/proc/self/$_[0]" or die; local $/; readline $file }
my ($status, $limits) = (slurp('status'), slurp('limits'));
print "$_: ", join(' ', split ' ', ($status =~ /^$_:(.*)/m)[0]), "\n"
  for qw(Uid Gid Groups CapInh CapPrm CapEff CapAmb Umask SigBlk);
# Perl itself ignores SIGFPE.
printf "ignoredSignals: %x\n", hex(($status =~ /^SigIgn:\s*(.*)/m)[0]) & ~0x80;
print "$_: ", join(' ', $limits =~ /^Max $_ +(\S+) +(\S+)/m), "\n"
  for 'nice priority', 'realtime priority', 'locked memory', 'open files';
print 'securebits: ', syscall(${NUMBERS.prctl}, 27, 0, 0, 0, 0), "\n";
print 'policy: ', syscall(${NUMBERS.sched_getscheduler}, 0), "\n";
print 'ioClass: ', syscall(${NUMBERS.ioprio_get}, 1, 0) >> 13, "\n";
print 'isAboveOrdinary: ', (getpriority(0, 0) < 0 || slurp('oom_score_adj') < 0) + 0, "\n";
print 'terminal: ', (split ' ', slurp('stat'))[6], "\n";
syscall ${NUMBERS.keyctl}, 6, -3, my $keyring = "\0" x 256, 256;
print 'hasKeyringOfRoot: ', ($keyring =~ /${KEYRING}/) + 0, "\n";
print 'variables: ', join(' ', sort keys %ENV), "\n";`;

/** Those of a task that was submitted without any. */
const TASK_VARIABLES = [
  ...['HOME', 'HOSTNAME', 'LANG', 'MESOS_SANDBOX', 'MESOZOO_ATTEMPT_ID', 'MESOZOO_OWNER'],
  ...['MESOZOO_SANDBOX', 'MESOZOO_TASK_ID', 'PATH', 'PWD', 'TMPDIR'],
  ...['MESOZOO_AGENT_URL', 'MESOZOO_CLI', 'MESOZOO_START_TIME', 'MESOZOO_TASK_NUMBER'],
  'MESOZOO_TASK_TOKEN',
];

/** Returns the exact report of a process of the account, under `wrapWithInheritance`. */
export function buildExpectedReport({ uid, gid, groups }: TestAccount, variables: string[]) {
  const none = '0'.repeat(16);
  return {
    descriptors: '0 1 2',
    Uid: Array(4).fill(uid).join(' '),
    Gid: Array(4).fill(gid).join(' '),
    Groups: groups.toSorted((a, b) => a - b).join(' '),
    ...{ CapInh: none, CapPrm: none, CapEff: none, CapAmb: none, securebits: '0' },
    ...{ Umask: '0022', SigBlk: none, ignoredSignals: '0' },
    ...{ 'nice priority': '0 0', 'realtime priority': '0 0' },
    'locked memory': `${MEMLOCK_BYTES} ${MEMLOCK_BYTES}`,
    'open files': `${OPEN_FILES} ${OPEN_FILES}`,
    ...{ policy: '0', ioClass: '0', isAboveOrdinary: '0', terminal: '0', hasKeyringOfRoot: '0' },
    variables: variables.toSorted().join(' '),
  };
}

export function parseReport(text: string): Record<string, string> {
  return Object.fromEntries([...text.matchAll(/^([\w ]+): ?(.*)$/gm)].map((line) => line.slice(1)));
}

/**
 * Runs a task, a command check and an `exec` command as the account, and expects the exact list of
 * each. `directory` must be readable and writable for the account.
 */
export async function expectOnlyListedInheritance(
  mesozoo: RunAsAccount,
  account: TestAccount,
  directory: string,
): Promise<void> {
  const [program, task, check] = ['report.pl', 'task', 'check'].map((name) =>
    join(directory, `${account.uid}-${name}`),
  ) as [string, string, string];
  writeFileSync(program, REPORT_PROGRAM);
  const name = `inheritance-${account.uid}`;
  // A variable that only this account's task has must not reach the next account's.
  const own = `OF_${account.uid}`;
  const reportTo = (file: string) => `perl ${program} >${file}.new && mv ${file}.new ${file}`;
  await mesozoo(
    ...['submit', '--detach', '--name', name, '--no-cwd', '--export', 'NONE', '--env', `${own}=1`],
    ...['--ready-delay', '0s', '--cpus', '0.1', '--mem', '64', '--ready-cmd', reportTo(check)],
    ...['--', `${reportTo(task)}; exec sleep 600`],
  );
  const read = (file: string) => parseReport(readFileSync(file, 'utf8'));
  await expect.poll(() => [read(task), read(check)], { timeout: START_TIMEOUT_MS }).toBeDefined();
  const exec = parseReport(await mesozoo('exec', name, '--', 'perl', program));
  await mesozoo('kill', name);
  // `submit` sends its own umask, which is ours.
  const Umask = process.umask().toString(8).padStart(4, '0');
  const expected = { ...buildExpectedReport(account, [...TASK_VARIABLES, own]), Umask };
  expect({ task: read(task), check: read(check), exec }).toEqual({
    task: expected,
    check: expected,
    exec: expected,
  });
}
