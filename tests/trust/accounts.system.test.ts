/**
 * Accounts whose names look like numbers, on a cluster that root has started carelessly. The accounts
 * exist only in the mount namespaces of this test.
 */
import { chmodSync, mkdtempSync, readdirSync, readFileSync, readlinkSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { wrapWithUser } from '#runtime/agent/host/user-processes.ts';
import { tryRead } from '#runtime/basics/try-read.ts';
import { root, startTrustCluster, type TrustCluster } from './cluster.ts';
import {
  buildExpectedReport,
  parseReport,
  REPORT_PROGRAM,
  wrapWithInheritance,
} from './inheritance.ts';

const ADA = 41_001;
/** Each account has a group of its own, with the same number. */
const UIDS = {
  ada: ADA,
  [ADA]: 41_002,
  '777001': 41_003,
  '0': 41_004,
  '00': 41_005,
  '0e0': 41_006,
} as Record<string, number>;
const SECOND_ADA = 41_007;
const NAMELESS = 41_008;
/** Only ada belongs to it. */
const LAB = 41_100;
let directory: string;
let cluster: TrustCluster;

const getAccount = (name: string) => {
  const uid = UIDS[name]!;
  return { uid, gid: uid, groups: name === 'ada' ? [uid, LAB] : [uid] };
};

const run: TrustCluster['run'] = (argv) => cluster.run(argv);
const asRoot = (...args: string[]) => cluster.asRoot(...args);
const asUid = (uid: number) => cluster.asUid(uid);
const as = (name: string) => asUid(UIDS[name]!);

/** Returns the processes whose arguments name the test's directory. */
function listClusterPids(): string[] {
  const mentions = (pid: string) =>
    readFileSync(`/proc/${pid}/cmdline`, 'utf8').includes(directory);
  return readdirSync('/proc').filter((pid) => /^\d/.test(pid) && tryRead(() => mentions(pid)));
}

beforeAll(async () => {
  directory = mkdtempSync(join(tmpdir(), 'mesozoo-numeric-accounts-'));
  const accounts = [...Object.entries(UIDS), ['ada', SECOND_ADA] as const];
  cluster = await startTrustCluster({ directory, accounts, groups: [`lab:x:${LAB}:ada`] });
}, 300_000);

afterAll(async () => {
  await cluster?.stop();
  rmSync(directory, { recursive: true });
});

it.each([`${ADA}`, '777001', '0', '00', '0e0'])(
  'the account "%s" runs its tasks as itself',
  async (name) => {
    const { uid, groups } = getAccount(name);
    expect(await as(name)('submit', '--', 'echo $(id -u) $(id -G)')).toBe(
      [uid, ...groups].join(' '),
    );
  },
);

it.each(['0', '00', '0e0'])('the account "%s" gets neither --user nor images', async (name) => {
  await expect(as(name)('submit', '--user', 'ada', '--', 'id')).rejects.toThrow('only root may');
  // For its first seconds a leader queues any image, because the owner's own agent may be about to
  // register. An attached `submit` would then wait for ever.
  const submit = () => as(name)('submit', '--detach', '--image', 'app', '--', 'id').catch(String);
  await expect.poll(submit, { timeout: 50_000, interval: 1000 }).toContain('may not run images');
});

it('an account reads its own files, and none of the uid that its name looks like', async () => {
  const script = `echo $(id -u) >own; chmod 600 own; ln -s ${directory}/of-ada link`;
  await as('ada')('submit', '--', 'umask 077; echo private >of-ada');
  await as(`${ADA}`)('submit', '--name', 'files', '--no-cwd', '--', script);
  await as(`${ADA}`)('cp', 'files:own', 'copy');
  expect(readFileSync(join(directory, 'copy'), 'utf8')).toBe(`${UIDS[ADA]}\n`);
  await expect(as(`${ADA}`)('cp', 'files:link', 'stolen')).rejects.toThrow();
});

it.each([
  // Both this uid and this name exist.
  [`${ADA}`, ADA],
  ['0', 0],
  // Only the name exists, or it is not how a uid is written.
  ['777001', UIDS['777001']],
  ['00', UIDS['00']],
])("root's --user %s is the uid %i, also for its output", async (user, uid) => {
  const output = `output-${user}`;
  await asRoot('submit', '--name', output, '--user', user, '-o', output, '--', 'id -u');
  chmodSync(join(directory, output), 0o600);
  expect(await asRoot('logs', output)).toBe(String(uid));
});

it('a uid gets no login under a name that leads to another uid, or that only looks like it', async () => {
  await expect(asUid(SECOND_ADA)('whoami')).rejects.toThrow('shares the name ada');
  // The account of this user is a name, which no uid proves.
  await asRoot('user', 'add', 'ci', '--account', String(UIDS['00']));
  const ids = [`--reuid=+${UIDS['00']}`, '--clear-groups', '--regid=+0'];
  const whoami = ['env', 'MESOZOO_OWNER=ci', join(directory, 'clone/cli/mesozoo'), 'whoami'];
  await expect(run(['setpriv', ...ids, ...whoami])).rejects.toThrow('this process runs as 00');
});

it.each([
  [NAMELESS, String(NAMELESS)],
  [777_001, 'uid:777001'],
])('the uid %i, which has no name, goes by "%s"', async (uid, name) => {
  const program = `import { getCurrentAccount } from '${root}/runtime/auth/current-account.ts';
process.setuid(${uid}); console.log(getCurrentAccount());`;
  expect(await run([process.execPath, '--input-type=module', '-e', program])).toBe(name);
});

it('a program that the agent runs for an account inherits only the list', async () => {
  const account = getAccount('ada');
  const argv = ['env', '-i', ...wrapWithUser(['/usr/bin/perl', '-e', REPORT_PROGRAM], account)];
  const report = await run(wrapWithInheritance(['setsid', '--wait', ...argv], directory));
  expect(parseReport(report)).toEqual(buildExpectedReport(account, []));
});

it("an account's file reader has its groups, and no capability of the agent", async () => {
  await as('ada')('submit', '--name', 'read', '--no-cwd', '--', 'echo >file');
  await as('ada')('cp', 'read:file', 'copy-of-ada');
  const readers = readdirSync('/proc')
    .filter((pid) =>
      tryRead(() => readFileSync(`/proc/${pid}/cmdline`, 'utf8').includes('reader-main')),
    )
    .map((pid) => tryRead(() => readFileSync(`/proc/${pid}/status`, 'utf8')) ?? '')
    .filter((status) => status.includes(`\nUid:\t${ADA}\t`));
  expect(readers).toHaveLength(1);
  expect(readers[0]).toMatch(`\nGroups:\t${ADA} ${LAB} \n`);
  expect(readers[0]!.match(/^Cap(Inh|Prm|Eff|Amb):\t0+$/gm)).toHaveLength(4);
});

it('no server of a detached cluster keeps the file that its caller had open', () => {
  const pids = listClusterPids();
  expect(pids.length).toBeGreaterThan(3);
  expect(pids.map((pid) => tryRead(() => readlinkSync(`/proc/${pid}/fd/200`)))).not.toContain(
    join(directory, 'private'),
  );
});
