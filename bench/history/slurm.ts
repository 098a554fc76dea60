/**
 * Debian's slurmdbd with MariaDB. No command of Slurm creates a job in the past, so the rows of one
 * real job and its batch step are copied in SQL.
 */
import { globSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { unpack } from '#tests/prerequisites/debian.ts';
import { startRealSlurm } from '#tests/support/slurm/real-slurm.ts';
import { withDescendants } from '../coord/process-tree.ts';
import { waitFor } from '../scale/measured-cluster.ts';
import { runProgram } from '../tasks/contenders/run-command.ts';
import { type Contender, prepareRealJob, sumFileBytes } from './contender.ts';
import { getUserName, type PastJob, USERS } from './jobs.ts';

const TABLES = ['mesozoo_job_table', 'mesozoo_step_table'];
const FIRST_UID = 20_000;
const USER_NAMES = Array.from({ length: USERS }, (_, user) => getUserName(user));
const STATES = { completed: 3, failed: 5 };

export async function startSlurm(directory: string, jobs: readonly PastJob[]): Promise<Contender> {
  await unpack(directory, 'mariadb-client-core', 'libedit2', 'libncurses6', 'libnss-wrapper');
  const nodes = ['CPUs=4 RealMemory=1000'];
  const { env, stop } = await startRealSlurm(directory, { nodes, hasAccounting: true });
  const accounts = addAccounts(directory);
  const run = (...argv: string[]) => runProgram(argv, { ...env, ...accounts });
  const client = ['mariadb', '--no-defaults', '-NS', join(directory, 'mysql'), 'slurm_acct_db'];
  const query = async (sql: string) => (await run(...client, '-e', sql)).stdout.trim();
  try {
    await run(...prepareRealJob(directory));
    await waitFor('the real job in the database', async () =>
      (await run('sacct', '-X')).stdout.includes('COMPLETED'),
    );
    await run('sacctmgr', '-i', 'add', 'user', USER_NAMES.join(), 'account=root');
    const file = join(directory, 'jobs.tsv');
    const rows = jobs.toSorted((a, b) => a.number - b.number).map(toRow);
    writeFileSync(file, rows.map((row) => `${Object.values(row).join('\t')}\n`).join(''));
    const varied = Object.keys(rows[0]!);
    await query(`CREATE TABLE varied (${varied.map((name) => `\`${name}\` TEXT`)}) ENGINE = MyISAM;
      LOAD DATA INFILE '${file}' INTO TABLE varied;
      UPDATE varied SET id_assoc = (SELECT id_assoc FROM mesozoo_assoc_table WHERE user = varied.id_assoc)`);
    for (const table of TABLES) {
      const columns = (await query(`SHOW COLUMNS FROM ${table}`)).match(/^\w+/gm)!;
      // A batch step has no submit line.
      const isVaried = (name: string) =>
        varied.includes(name) && (name !== 'submit_line' || table === TABLES[0]);
      const values = columns.map((name) => `${isVaried(name) ? 'varied' : 'original'}.${name}`);
      await query(`CREATE TEMPORARY TABLE original AS SELECT * FROM ${table}; DELETE FROM ${table};
        INSERT INTO ${table} SELECT ${values} FROM original, varied; ANALYZE TABLE ${table}`);
    }
    // This writes the dirty pages now, and not during a measurement.
    await query(`DROP TABLE varied; FLUSH TABLES ${TABLES} FOR EXPORT`);
    const bytes = sumFileBytes(globSync(join(directory, `database/*/{${TABLES}}.ibd`)));
    const pids = withDescendants([process.pid]).filter((pid) =>
      /^(mariadbd|slurmdbd|munged)$/m.test(readFileSync(`/proc/${pid}/comm`, 'utf8')),
    );
    return { bytes, run, listServerPids: () => pids, stop };
  } catch (error) {
    await stop();
    throw error;
  }
}

/** `sacct -u` refuses even a uid that has no account. Returns variables under which the users have one. */
function addAccounts(directory: string): Record<string, string> {
  const lines = USER_NAMES.map((name, user) => `${name}:x:${FIRST_UID + user}:100::/:/bin/sh\n`);
  const file = join(directory, 'passwd');
  writeFileSync(file, readFileSync('/etc/passwd', 'utf8') + lines.join(''));
  const [library] = globSync(join(directory, 'usr/lib/*/libnss_wrapper.so'));
  return { LD_PRELOAD: library!, NSS_WRAPPER_PASSWD: file, NSS_WRAPPER_GROUP: '/etc/group' };
}

/** Returns the columns of both tables that differ from the real job's. */
function toRow({ script, ...job }: PastJob): Record<string, string | number> {
  const toSeconds = (ms: number) => Math.floor(ms / 1000);
  const resources = `1=${script.cpus},2=${script.memMiB},4=1,5=${script.cpus}`;
  return {
    job_db_inx: job.number,
    id_job: job.number,
    job_name: script.name,
    id_user: FIRST_UID + script.user,
    // Replaced in SQL by the id of this user's association.
    id_assoc: getUserName(script.user),
    partition: script.partition,
    work_dir: script.directory,
    submit_line: `sbatch ${script.name} ${job.argument}`,
    cpus_req: script.cpus,
    mem_req: script.memMiB,
    tres_req: resources,
    tres_alloc: resources,
    timelimit: script.limitMinutes,
    nodelist: job.node,
    state: job.exitCode === 0 ? STATES.completed : STATES.failed,
    exit_code: job.exitCode << 8,
    time_submit: toSeconds(job.submittedAtMs),
    time_eligible: toSeconds(job.submittedAtMs),
    time_start: toSeconds(job.startedAtMs),
    time_end: toSeconds(job.endedAtMs),
    user_sec: Math.floor(job.cpuSeconds),
  };
}
