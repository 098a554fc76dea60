/**
 * `npm run record -- slurm [PATTERN]`: runs the cases whose name matches with Debian's Slurm, and
 * writes its output into cases/. Needs root and apt; nothing is installed.
 */
import { chmodSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { startRealSlurm } from '#tests/support/slurm/real-slurm.ts';
import { readCases, writeEntries } from './cases.ts';
import { FIRST_JOB_ID, NODE, runCase, type System } from './run-case.ts';

const CASES_AT_ONCE = 24;
/** Slurm reserves the name `default`. Its partition here has a name of the same length. */
const [PARTITION, OUR_PARTITION] = [/\bgeneral\b/g, /\bdefault\b/g];
/** Slurm updates reasons every second, and stores pending jobs in its database every five. */
const FUNCTIONS = `
squeue() { sleep 2; command squeue "$@"; }
scontrol() { sleep 2; command scontrol "$@"; }
sacct() { sleep 7; command sacct "$@"; }
finish() { for job; do while command squeue -hj "$job" | grep -q .; do sleep 1; done; done; }`;

const directory = mkdtempSync(join(tmpdir(), 'mesozoo-slurm-'));
chmodSync(directory, 0o755);
const node = `CPUs=${NODE.cpus} RealMemory=${NODE.memMiB} Gres=gpu:${NODE.gpus}`;
const slurm = await startRealSlurm(directory, {
  nodes: [node, node],
  hasAccounting: true,
  // Slurm needs a device file for each GPU, and never opens it.
  gres: 'Name=gpu File=/dev/null,/dev/zero Flags=nvidia_gpu_env\n',
  settings: `ClusterName=mz
FirstJobId=${FIRST_JOB_ID}
GresTypes=gpu
AccountingStorageTRES=gres/gpu
SelectTypeParameters=CR_CPU_Memory
DefMemPerCPU=${NODE.memMiB / NODE.cpus}
EnforcePartLimits=ALL
MinJobAge=3600
SchedulerParameters=batch_sched_delay=0,sched_min_interval=0,sched_interval=1,bf_interval=1`,
});
// An ordinary user: root would be an operator, and have an account.
const account = { name: 'nobody', uid: 65_534, gid: 65_534 };
const system: System = { directory, env: slurm.env, functions: FUNCTIONS, account };

const pattern = new RegExp(process.argv[2] ?? '');
const selected = readCases().filter(({ name }) => pattern.test(name));
const outputs = new Map<string, string>();
for (const runsAlone of [true, false]) {
  const remaining = selected.filter((each) => each.runsAlone === runsAlone);
  const work = async () => {
    for (let next = remaining.shift(); next !== undefined; next = remaining.shift()) {
      const output = await runCase(system, next.text.replace(OUR_PARTITION, 'general'));
      outputs.set(next.name, output.replace(PARTITION, 'default'));
      console.log(`${outputs.size}/${selected.length} ${next.name}`);
    }
  };
  await Promise.all(Array.from({ length: runsAlone ? 1 : CASES_AT_ONCE }, work));
}
for (const [path, cases] of Map.groupBy(readCases(), (each) => each.path))
  writeEntries(
    path,
    cases.map((each) => ({ ...each, output: outputs.get(each.name) ?? each.output })),
  );
await slurm.stop();
rmSync(directory, { recursive: true });
