/** Fills a history file of the previous release with variations of the one real job in it. */
import { randomBytes } from 'node:crypto';
import { DatabaseSync } from 'node:sqlite';
import { crc32 } from 'node:zlib';
import { buildAttemptId, deriveTaskId } from '#actors/framework/tasks/model/identity.ts';
import type { TaskRecord } from '#actors/ports/history-store.ts';
import { newAgentId } from '#protocol/agents/agent-ids.ts';
import { DAY_MS, getUserName, hash, type PastJob } from './jobs.ts';

/**
 * With `omitsOldPayloads`, jobs older than a month get an empty sealed payload. The conversion drops
 * it anyway, and a million of them would take gigabytes.
 */
export function fillHistory(
  file: string,
  jobs: readonly PastJob[],
  omitsOldPayloads: boolean,
): void {
  const database = new DatabaseSync(file);
  const real = database.prepare('SELECT * FROM tasks').get() as unknown as TaskRecord;
  database.exec(`PRAGMA journal_mode = OFF; PRAGMA synchronous = OFF; PRAGMA cache_size = -1000000;
    BEGIN; DELETE FROM tasks`);
  const addTask = database.prepare(
    `INSERT INTO tasks VALUES (${Object.keys(real).map(() => '?')})`,
  );
  const addChecksum = database.prepare('INSERT INTO checksums VALUES (?, ?)');
  const lastEnds = new Map<number, number>();
  for (const [at, job] of jobs.entries()) {
    const hasPayload = !omitsOldPayloads || job.endedAtMs > Date.now() - 30 * DAY_MS;
    const end = { number: at + 1, previous: lastEnds.get(job.script.user) ?? 0 };
    lastEnds.set(job.script.user, end.number);
    const record = toRecord(real, job, end, hasPayload);
    const values = Object.values(record);
    addTask.run(...values);
    addChecksum.run(record.id, crc32(values.join('\n')));
  }
  database.prepare('UPDATE marks SET upTo = max(upTo, ?)').run(jobs.length);
  database.exec('COMMIT; PRAGMA journal_mode = WAL');
  database.close();
}

/** Whatever differs between real jobs differs here too, including ids, keys and checksums. */
function toRecord(
  real: TaskRecord,
  job: PastJob,
  end: Record<'number' | 'previous', number>,
  hasPayload: boolean,
): TaskRecord {
  const { number, script, argument, submittedAtMs, startedAtMs, endedAtMs, exitCode } = job;
  const { name, directory, partition: queue } = script;
  const owner = getUserName(script.user);
  const noise = Buffer.from(hash(`job ${number}`), 'hex').toString('base64url');
  const idempotencyKey = `mesozoo-auto/${noise.slice(0, 12)}`;
  const id = deriveTaskId(idempotencyKey, owner);
  const attemptId = buildAttemptId({ id, submittedAtMs, order: number }, 1);
  const agentId = newAgentId(hash(job.node).slice(0, 16), { name: job.node });
  const state = exitCode === 0 ? 'TASK_FINISHED' : 'TASK_FAILED';
  const stagedAtMs = Math.max(submittedAtMs, startedAtMs - (noise.charCodeAt(40) % 50));

  const body = JSON.parse(real.body);
  const { attempt, task } = body;
  const { request, payload } = task;
  Object.assign(body, { state, endedAtMs, exitCode });
  body.chart.value = exitCode === 0 ? 'finished' : 'failed';
  body.history = [
    { state: 'TASK_QUEUED', atMs: submittedAtMs },
    { state: 'TASK_STAGING', atMs: stagedAtMs, attemptId },
    { state: 'TASK_RUNNING', atMs: startedAtMs, attemptId },
    { state, atMs: endedAtMs, attemptId },
  ];
  Object.assign(body.ends[0], end);
  Object.assign(attempt, { attemptId, agentId, hostname: job.node });
  Object.assign(attempt, { stagedAtMs, startedAtMs, endedAtMs, exitCode });
  Object.assign(attempt.used, { cpuSeconds: job.cpuSeconds, memMiB: job.usedMiB });
  for (const { resources } of [attempt, request])
    Object.assign(resources, { cpus: script.cpus, mem: script.memMiB });
  Object.assign(task, { order: number, submittedAtMs, owner, directoryAgents: [agentId] });
  Object.assign(request, { name, queue, idempotencyKey, cwd: directory });
  request.timeoutSeconds = script.limitMinutes * 60;
  request.argv.splice(-2, 2, name, argument);
  Object.assign(request.labels, {
    'slurm.name': name,
    'slurm.command': `${directory}/${name}`,
    'slurm.submit-line': `sbatch ${name} ${argument}`,
  });
  for (const file of payload.files) file.sha256 = hash(file.path + name);
  payload.sealed = hasPayload
    ? randomBytes(Buffer.byteLength(payload.sealed, 'base64')).toString('base64')
    : '';

  const key = { digest: noise.slice(12, 34), keyUntilMs: endedAtMs + 7_200_000 };
  const columns = { id, number, name, queue, owner, agentId, endedAtMs };
  return { ...real, ...key, ...columns, state, serial: end.number, body: JSON.stringify(body) };
}
