/**
 * Test cases for cleanup, which must work without cgroups too, and for limits under cgroup v1 and
 * v2.
 */
import assert from 'node:assert/strict';
import { existsSync, lstatSync, readdirSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { isGone, readStat } from '#runtime/agent/linux/proc.ts';
import { AWAIT_GO, ProcessFixture, until } from './process-fixture.ts';

export type Cases = Readonly<Record<string, (fixture: ProcessFixture) => Promise<void>>>;

const MIB = 1024 * 1024;
const take = (mib: number) => `dd if=/dev/zero of=/dev/null bs=${mib}M count=1`;
const small = { cgroupLimits: { cpus: 1, memMiBMax: 32 } };
/** A daemon that leaves its session and parent, ignores SIGTERM, and prints its pid. */
const DAEMON = `(setsid sh -c 'trap "" TERM; echo $$; exec sleep 600' &)`;
/** A daemon that not even its environment links to the task. */
const HIDDEN = DAEMON.replace('setsid', 'env -i setsid');
const lives = (pid: string | number) => !isGone(readStat(Number(pid)));

export const cleanupCases: Cases = {
  async 'the kernel prefers to kill a command without a memory limit, then one with a limit'(
    fixture,
  ) {
    const look = 'cat /proc/$PPID/oom_score_adj /proc/self/oom_score_adj';
    fixture.cgroups.limitAllTasks(320);
    const own = readFileSync('/proc/self/oom_score_adj', 'utf8');
    assert.equal((await fixture.run(look)).output, `${own}1000\n`);
    const expected = Math.min(1000, Math.max(900, Number(own) + 250));
    assert.equal((await fixture.run(look, small)).output, `${own}${expected}\n`);
  },

  async 'read-only directories of a command are removed too'(fixture) {
    const closed = 'for d in . "$TMPDIR"; do mkdir -p "$d/a/b"; chmod 500 "$d/a"; done';
    const { output } = await fixture.run(`${closed}; realpath "$TMPDIR"`, { sandbox: 'closed.1' });
    assert(!existsSync(output.trim()));
    fixture.processes.removeSandbox('closed.1');
    await until(() => listEntries(fixture) === '.runs,.secret,.tmp,work');
  },

  async 'a stopped wrapper or launcher blocks nothing'(fixture) {
    const task = await fixture.start(`${AWAIT_GO}; exit 3`);
    const wrapper = readStat(task.identity.pid)!.parent;
    for (const pid of [wrapper, readStat(wrapper)!.parent]) process.kill(pid, 'SIGSTOP');
    await until(() => readStat(wrapper)!.state === 'T');
    assert.equal((await fixture.run('true')).exitCode, 0);
    task.go();
    await until(() => fixture.processes.usage(task.identity) === undefined);
    assert.partialDeepStrictEqual(await task.end(), { exitCode: 3 });
  },

  async 'a daemonized process is killed before the exit is reported'(fixture) {
    const task = await fixture.start(`${HIDDEN}; ${AWAIT_GO}; exit 3`);
    const daemon = await task.firstLine();
    task.go();
    assert.partialDeepStrictEqual(await task.end(), { exitCode: 3 });
    assert(!lives(daemon));
  },

  async 'a daemonized process is counted, gets its grace period, and is then killed'(fixture) {
    const task = await fixture.start(`${HIDDEN}; exec sleep 600`);
    const daemon = await task.firstLine();
    await until(() => fixture.processes.usage(task.identity)?.processes === 2);
    fixture.processes.signal(task.identity, 'SIGTERM');
    await until(() => readStat(task.identity.pid) === undefined);
    assert(lives(daemon));
    fixture.processes.signal(task.identity, 'SIGKILL');
    assert.partialDeepStrictEqual(await task.end(), { signal: 'SIGTERM' });
    assert(!lives(daemon));
  },

  async 'a command that keeps forking is killed with all its children'(fixture) {
    const forks = 'for n in $(seq 200); do setsid sleep 600 & echo $!; sleep 0.01; done';
    const task = await fixture.start(`setsid sh -c '${forks}' & ${AWAIT_GO}`);
    await task.firstLine();
    task.go();
    await task.end();
    assert.deepEqual(task.output().trim().split('\n').filter(lives), []);
  },

  async 'a command that exits unwatched leaves nothing behind'(fixture) {
    const task = await fixture.start(`${HIDDEN}; ${AWAIT_GO}; exit 4`);
    const daemon = await task.firstLine();
    fixture.processes.close();
    task.go();
    await until(() => !lives(daemon) && fixture.cgroups.listAndPrune().size === 0);
    fixture.restart();
    assert.partialDeepStrictEqual(await task.end(), { exitCode: 4 });
  },

  async 'the next agent cleans up after a killed wrapper, even without cgroups'(fixture) {
    const task = await fixture.start(`${DAEMON}; ${AWAIT_GO}`);
    const daemon = await task.firstLine();
    // A process has no environment in the middle of an execve.
    await until(() => readFileSync(`/proc/${daemon}/stat`, 'utf8').includes('(sleep) S'));
    process.kill(readStat(task.identity.pid)!.parent, 'SIGKILL');
    task.go();
    fixture.restart({ isolation: 'none' });
    assert.deepEqual(await task.end(), { kind: 'vanished' });
    assert(!lives(daemon));
    await until(() => !existsSync(join(fixture.data, 'sandboxes/.tmp', task.sandbox)));
  },

  async 'TMPDIR is private, short enough for sockets, and removed at the exit'(fixture) {
    for (const sandbox of ['a.1', `${'long'.repeat(20)}.1`]) {
      const { output } = await fixture.run('mktemp', { sandbox });
      const directory = dirname(output.trim());
      assert.match(directory, /^(?=.*mesozoo).{1,60}$/);
      assert.equal(lstatSync(directory, { throwIfNoEntry: false }), undefined);
      assert(!existsSync(join(fixture.data, 'sandboxes/.tmp', sandbox)));
    }
  },
};

export const limitCases: Cases = {
  async 'a command that exceeds its memory limit is killed, and the next agent knows limit and peak'(
    fixture,
  ) {
    const task = await fixture.start(`exec ${take(100)}`, small);
    const end = await task.end();
    assert(end.kind === 'signalled');
    assert.equal(end.limitation?.reason, 'REASON_CONTAINER_LIMITATION_MEMORY');
    assert.match(end.limitation.message, /limit 32 MiB, peak 3\d(\.\d+)? MiB/);
    fixture.restart();
    assert.partialDeepStrictEqual(await task.end(), end);
  },

  async 'all commands together get only the offered memory, and one within its limit survives'(
    fixture,
  ) {
    fixture.cgroups.limitAllTasks(120);
    const hold = `dd if=/dev/zero bs=50M count=1 | (${AWAIT_GO}; wc -c)`;
    const modest = await fixture.start(hold, { cgroupLimits: { cpus: 1, memMiBMax: 64 } });
    await until(() => fixture.processes.usage(modest.identity)!.memBytes > 49 * MIB);
    const greedy = await fixture.run(`exec ${take(100)}`, { cgroupLimits: { cpus: 1 } });
    assert.match(greedy.limitation?.message ?? '', /^The host ran out of memory/);
    modest.go();
    await modest.end();
    assert.equal(modest.output(), `${50 * MIB}\n`);
  },

  async 'each of several brief commands has its own cgroups and counters'(fixture) {
    const seen = new Set<string>();
    for (const mib of [1, 1, 1, 100, 1, 1]) {
      const end = await fixture.run(`cat /proc/self/cgroup; ${take(mib)}; exit 1`, small);
      assert.equal(end.limitation !== undefined, mib === 100);
      assert(!seen.has(end.output));
      seen.add(end.output);
    }
    assert.equal((await fixture.run(take(40), { cgroupLimits: { cpus: 1 } })).exitCode, 0);
  },

  async 'a launch with too little memory reports the limit'(fixture) {
    const { reason } = await fixture
      .run(take(1), { cgroupLimits: { cpus: 1, memMiBMax: 0.001 } })
      .then(
        ({ limitation }) => ({ ...limitation }),
        (failure) => failure,
      );
    assert.equal(reason, 'REASON_CONTAINER_LIMITATION_MEMORY');
  },

  async 'the process limit is enforced'(fixture) {
    const forks = 'for n in 1 2 3 4 5 6 7 8; do sleep 600 & echo $n; done';
    const end = await fixture.run(forks, { cgroupLimits: { cpus: 1, processesMax: 4 } });
    assert.equal(end.output, '1\n2\n3\n');
    assert.match(end.limitation?.message ?? '', /Process limit reached: limit 4/);
  },

  async 'the CPU weight and quota are enforced'(fixture) {
    const task = await fixture.start('while [ -e stdout ]; do :; done', {
      cgroupLimits: { cpus: 0.02, cpusMax: 0.05 },
    });
    const read = (...files: string[]) =>
      listCgroups(fixture, task.sandbox)
        .flatMap((group) => files.map((file) => join(group, file)))
        .filter((path) => existsSync(path))
        .map((path) => readFileSync(path, 'utf8'))
        .join();
    assert(read('cpu.shares') === '20\n' || read('cpu.weight') === '2\n');
    assert.match(read('cpu.cfs_quota_us', 'cpu.max'), /^5000\s/);
    await until(() => /nr_throttled [1-9]/.test(read('cpu.stat')));
  },

  async 'usage is read from the cgroups'(fixture) {
    const { identity } = await fixture.start('dd if=/dev/zero bs=20M count=1 | sleep 600');
    await until(() => fixture.processes.usage(identity)!.memBytes > 19 * MIB);
  },

  async 'agents with equal sandbox names have separate cgroups, and the parent lasts as long as its agent'(
    fixture,
  ) {
    const task = await fixture.start(AWAIT_GO, small);
    const groups = listCgroups(fixture, task.sandbox);
    const other = new ProcessFixture(fixture.options);
    await other.run('true', small);
    await other.close();
    assert(groups.every((group) => existsSync(group)));
    task.go();
    assert.partialDeepStrictEqual(await task.end(), { exitCode: 0 });
    assert(groups.every((group) => !existsSync(group) && existsSync(dirname(group))));
    fixture.processes.close();
    await until(() => !groups.some((group) => existsSync(dirname(group))));
  },

  async 'a failed launch leaves no cgroup'(fixture) {
    await assert.rejects(fixture.start('true', { ...small, directory: '/no/such/directory' }));
    assert.equal(fixture.cgroups.listAndPrune().size, 0);
  },

  async 'the next agent kills a command whose sandbox is gone'(fixture) {
    const task = await fixture.start('exec sleep 600');
    fixture.processes.removeSandbox(task.sandbox);
    fixture.restart();
    await until(() => !lives(task.identity.pid));
  },
};

function listCgroups(fixture: ProcessFixture, sandbox: string): string[] {
  return fixture.cgroups.find(sandbox, `task-${sandbox}`)!.listJoinFiles().map(dirname);
}

/** Does not descend into the trash, which changes meanwhile. */
function listEntries({ data }: ProcessFixture): string {
  const list = (path: string) => readdirSync(join(data, 'sandboxes', path));
  return ['', '.runs', '.tmp', 'work'].flatMap(list).sort().join();
}
