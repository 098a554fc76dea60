/** Generates varied records with the shape of real `sbatch` jobs. */
import { createHash } from 'node:crypto';
import type { TaskRecord } from '#actors/ports/history-store.ts';

export const START_MS = 1_700_000_000_000;
export const JOB_INTERVAL_MS = 90_000;

export function createJob(number: number): TaskRecord {
  const noise = createHash('shake256', { outputLength: 2000 }).update(String(number)).digest();
  const pick = (at: number, count: number) => noise.readUInt32LE(4 * at) % count;
  const id = `key-${noise.toString('hex', 100, 108)}`;
  const owner = `user${pick(0, 30)}`;
  const name = `${['align', 'train-model', 'simulate', 'qc'][pick(1, 4)]}-${pick(2, 500)}`;
  const host = pick(3, 20);
  const agentId = `node${host}-${createHash('sha1').update(`${host}`).digest('hex').slice(0, 16)}-S5586`;
  const submittedAtMs = START_MS + number * JOB_INTERVAL_MS + pick(4, JOB_INTERVAL_MS);
  const stagedAtMs = submittedAtMs + pick(5, 600_000);
  const startedAtMs = stagedAtMs + pick(6, 200);
  const endedAtMs = startedAtMs + pick(7, 7_200_000);
  const attemptId = `${id}.${submittedAtMs.toString(36)}${number.toString(36)}.1`;
  const exitCode = pick(8, 10) === 0 ? 1 : 0;
  const state = exitCode ? 'TASK_FAILED' : 'TASK_FINISHED';
  const resources = { cpus: 1 + pick(9, 16), mem: 1024 * pick(10, 32), disk: 0, gpus: 0 };
  const cwd = `/home/${owner}/project-${pick(11, 40)}/run${pick(12, 1000)}`;
  const used = {
    cpuSeconds: pick(13, 1e7) / 1000,
    memMiB: pick(14, 1e5) / 10,
    stdoutBytes: 0,
    stderrBytes: 0,
  };
  const request = {
    name,
    argv: ['/bin/sh', '-c', '. "$MESOZOO_SANDBOX/slurm/prologue"', name],
    env: {},
    cwd,
    umask: '022',
    failsOnOom: true,
    keepsReport: true,
    timeoutSeconds: 3600 * pick(15, 48),
    killGraceSeconds: 30,
    output: { stdout: 'slurm-%j.out', append: false, reportsEnd: true },
    resources: { ...resources, ports: 0 },
    dependsOn: [],
    labels: {
      'slurm.kind': 'batch',
      'slurm.name': name,
      'slurm.command': `${cwd}/${name}.sh`,
      'slurm.submit-line': `sbatch ${name}.sh sample${pick(16, 1e5)}`,
      'slurm.ntasks': '1',
    },
    queue: 'default',
    priority: 0,
    constraints: [],
    retry: { attempts: 1, delaySeconds: 1 },
    idempotencyKey: `mesozoo-auto/${noise.toString('base64url', 110, 119)}`,
  };
  const payload = { variables: ['HOME', 'PATH'], files: [], sealed: noise.toString('base64') };
  const body = JSON.stringify({
    state,
    chart: {
      value: exitCode ? 'failed' : 'finished',
      attemptsLeft: 0,
      killRequested: false,
      held: false,
    },
    attempts: 1,
    attempt: {
      attemptId,
      agentId,
      hostname: `node${host}`,
      resources: { ...resources, ports: [] },
      stagedAtMs,
      startedAtMs,
      endedAtMs,
      exitCode,
      used,
    },
    history: [
      { state: 'TASK_QUEUED', atMs: submittedAtMs },
      { state: 'TASK_STAGING', atMs: stagedAtMs, attemptId },
      { state: 'TASK_RUNNING', atMs: startedAtMs, attemptId },
      { state, atMs: endedAtMs, attemptId },
    ],
    ends: [{ term: '4d2b8f2c1b', previous: Math.max(0, number - 1 - pick(17, 60)), number }],
    endedAtMs,
    exitCode,
    task: { order: number, submittedAtMs, request, owner, payload, directoryAgents: [agentId] },
  });
  return {
    id,
    epoch: 7,
    serial: number,
    state,
    digest: noise.toString('base64url', 120, 136),
    keyUntilMs: endedAtMs + 3_600_000,
    number,
    position: 0,
    array: '',
    name,
    queue: 'default',
    owner,
    agentId,
    endedAtMs,
    body,
  };
}
