/** What must hold of commands under cgroups of either version, and what without any. */
import assert from 'node:assert/strict';
import { existsSync, lstatSync, readdirSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { isGone, readStat } from '../../runtime/agent/processes/linux/proc.ts';
import { AWAIT_GO, Rig, until } from './rig.ts';

type Cases = Readonly<Record<string, (rig: Rig) => Promise<void>>>;

const MIB = 1024 * 1024;
const take = (mib: number) => `dd if=/dev/zero of=/dev/null bs=${mib}M count=1`;
const small = { cgroupLimits: { cpus: 1, memMiBMax: 32 } };
/** Leaves session and parent, heeds no SIGTERM, and tells its pid. */
const DAEMON = `(setsid sh -c 'trap "" TERM; echo $$; exec sleep 600' &)`;
/** Not even its environment says whose it is. */
const HIDDEN = DAEMON.replace('setsid', 'env -i setsid');
const lives = (pid: string | number) => !isGone(readStat(Number(pid)));

export const casesOfEnds: Cases = {
  async 'directories that it has made read-only go too'(rig) {
    const closed = 'for d in . "$TMPDIR"; do mkdir -p "$d/a/b"; chmod 500 "$d/a"; done';
    const { output } = await rig.run(`${closed}; realpath "$TMPDIR"`, { sandbox: 'closed.1' });
    assert(!existsSync(output.trim()));
    rig.processes.removeSandbox('closed.1');
    await until(() => readdirSync(join(rig.data, 'sandboxes')).length === 0);
  },

  async 'a wrapper and a launcher that were stopped hold up nothing'(rig) {
    const task = await rig.start(`${AWAIT_GO}; exit 3`);
    const wrapper = readStat(task.identity.pid)!.parent;
    for (const pid of [wrapper, readStat(wrapper)!.parent]) process.kill(pid, 'SIGSTOP');
    await until(() => readStat(wrapper)!.state === 'T');
    assert.equal((await rig.run('true')).exitCode, 0);
    task.go();
    await until(() => rig.processes.usage(task.identity) === undefined);
    assert.partialDeepStrictEqual(await task.end(), { exitCode: 3 });
  },

  async 'what has left its session is gone when the end is told'(rig) {
    const task = await rig.start(`${HIDDEN}; ${AWAIT_GO}; exit 3`);
    const daemon = await task.firstLine();
    task.go();
    assert.partialDeepStrictEqual(await task.end(), { exitCode: 3 });
    assert(!lives(daemon));
  },

  async 'what has left its session is counted, has its grace, and is then killed'(rig) {
    const task = await rig.start(`${HIDDEN}; exec sleep 600`);
    const daemon = await task.firstLine();
    await until(() => rig.processes.usage(task.identity)?.processes === 2);
    rig.processes.signal(task.identity, 'SIGTERM');
    await until(() => readStat(task.identity.pid) === undefined);
    assert(lives(daemon));
    rig.processes.signal(task.identity, 'SIGKILL');
    assert.partialDeepStrictEqual(await task.end(), { signal: 'SIGTERM' });
    assert(!lives(daemon));
  },

  async 'what forks on is ended with all its children'(rig) {
    const forks = 'for n in $(seq 200); do setsid sleep 600 & echo $!; sleep 0.01; done';
    const task = await rig.start(`setsid sh -c '${forks}' & ${AWAIT_GO}`);
    await task.firstLine();
    task.go();
    await task.end();
    assert.deepEqual(task.output().trim().split('\n').filter(lives), []);
  },

  async 'nothing is left of what ends while nobody watches'(rig) {
    const task = await rig.start(`${HIDDEN}; ${AWAIT_GO}; exit 4`);
    const daemon = await task.firstLine();
    rig.processes.close();
    task.go();
    await until(() => !lives(daemon) && rig.cgroups.survey().size === 0);
    rig.restart();
    assert.partialDeepStrictEqual(await task.end(), { exitCode: 4 });
  },

  async 'the next agent ends what a killed wrapper could not, also if it has no cgroups itself'(
    rig,
  ) {
    const task = await rig.start(`${DAEMON}; ${AWAIT_GO}`);
    const daemon = await task.firstLine();
    // In the middle of an execve it has no environment.
    await until(() => readFileSync(`/proc/${daemon}/stat`, 'utf8').includes('(sleep) S'));
    process.kill(readStat(task.identity.pid)!.parent, 'SIGKILL');
    task.go();
    rig.restart({ isolation: 'none' });
    assert.deepEqual(await task.end(), { kind: 'vanished' });
    assert(!lives(daemon));
    await until(() => !existsSync(join(rig.data, 'sandboxes', task.sandbox, 'tmp')));
  },

  async 'TMPDIR is its own, short enough for sockets, and gone at the end'(rig) {
    for (const sandbox of ['a.1', `${'long'.repeat(20)}.1`]) {
      const { output } = await rig.run('mktemp', { sandbox });
      const directory = dirname(output.trim());
      assert.match(directory, /^(?=.*mesozoo).{1,60}$/);
      assert.equal(lstatSync(directory, { throwIfNoEntry: false }), undefined);
      assert(!existsSync(join(rig.data, 'sandboxes', sandbox, 'tmp')));
    }
  },
};

export const casesOfLimits: Cases = {
  async 'above its memory it is killed, and the next agent too knows limit and peak'(rig) {
    const task = await rig.start(`exec ${take(100)}`, small);
    const end = await task.end();
    assert(end.kind === 'signalled');
    assert.equal(end.limitation?.reason, 'REASON_CONTAINER_LIMITATION_MEMORY');
    assert.match(end.limitation.message, /limit 32 MiB, peak 3\d(\.\d+)? MiB/);
    rig.restart();
    assert.partialDeepStrictEqual(await task.end(), end);
  },

  async 'each of a series has groups and counts of its own'(rig) {
    const seen = new Set<string>();
    for (const mib of [1, 1, 1, 100, 1, 1]) {
      const end = await rig.run(`cat /proc/self/cgroup; ${take(mib)}; exit 1`, small);
      assert.equal(end.limitation !== undefined, mib === 100);
      assert(!seen.has(end.output));
      seen.add(end.output);
    }
    assert.equal((await rig.run(take(40), { cgroupLimits: { cpus: 1 } })).exitCode, 0);
  },

  async 'with too little memory to start it is told so'(rig) {
    const { reason } = await rig.run(take(1), { cgroupLimits: { cpus: 1, memMiBMax: 0.001 } }).then(
      ({ limitation }) => ({ ...limitation }),
      (failure) => failure,
    );
    assert.equal(reason, 'REASON_CONTAINER_LIMITATION_MEMORY');
  },

  async 'it has no more processes than it may'(rig) {
    const forks = 'for n in 1 2 3 4 5 6 7 8; do sleep 600 & echo $n; done';
    const end = await rig.run(forks, { cgroupLimits: { cpus: 1, processesMax: 4 } });
    assert.equal(end.output, '1\n2\n3\n');
    assert.match(end.limitation?.message ?? '', /Process limit reached: limit 4/);
  },

  async 'it weighs as its cpus, and is held to its quota'(rig) {
    const task = await rig.start('while [ -e stdout ]; do :; done', {
      cgroupLimits: { cpus: 0.02, cpusMax: 0.05 },
    });
    const read = (...files: string[]) =>
      groupsOf(rig, task.sandbox)
        .flatMap((group) => files.map((file) => join(group, file)))
        .filter((path) => existsSync(path))
        .map((path) => readFileSync(path, 'utf8'))
        .join();
    assert(read('cpu.shares') === '20\n' || read('cpu.weight') === '2\n');
    assert.match(read('cpu.cfs_quota_us', 'cpu.max'), /^5000\s/);
    await until(() => /nr_throttled [1-9]/.test(read('cpu.stat')));
  },

  async 'what it uses is read from its groups'(rig) {
    const { identity } = await rig.start('dd if=/dev/zero bs=20M count=1 | sleep 600');
    await until(() => rig.processes.usage(identity)!.memBytes > 19 * MIB);
  },

  async 'another agent with the same names leaves its groups alone, and their parent goes with them'(
    rig,
  ) {
    const task = await rig.start(AWAIT_GO, small);
    const groups = groupsOf(rig, task.sandbox);
    const other = new Rig(rig.options);
    await other.run('true', small);
    await other.close();
    assert(groups.every((group) => existsSync(group)));
    task.go();
    assert.partialDeepStrictEqual(await task.end(), { exitCode: 0 });
    assert(!groups.some((group) => existsSync(dirname(group))));
  },

  async 'a launch that fails leaves no group'(rig) {
    await assert.rejects(rig.start('true', { ...small, directory: '/no/such/directory' }));
    assert.equal(rig.cgroups.survey().size, 0);
  },

  async 'the next agent ends a command whose sandbox is gone'(rig) {
    const task = await rig.start('exec sleep 600');
    rig.processes.removeSandbox(task.sandbox);
    rig.restart();
    await until(() => !lives(task.identity.pid));
  },
};

function groupsOf(rig: Rig, sandbox: string): string[] {
  return rig.cgroups.find(`task-${sandbox}`)!.entrances().map(dirname);
}
