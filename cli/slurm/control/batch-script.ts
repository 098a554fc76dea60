/** `scontrol write batch_script JOB [FILE]`. */
import { writeFileSync } from 'node:fs';
import { failUsage, requestTask, type SlurmContext } from '../command.ts';
import { parseJobId, resolveJobIds } from '../jobs.ts';
import { SCRIPT_PATH } from '../prologue.ts';

/** Writes to `slurm-JOB.sh` by default, and to stdout for `-`. Throws MesozooError. */
export async function writeBatchScript(
  call: SlurmContext,
  [entity = '', id, path = `slurm-${id}.sh`]: readonly string[],
): Promise<void> {
  if (entity.length < 5 || !'batch_script'.startsWith(entity.toLowerCase()) || id === undefined)
    failUsage('expected: scontrol write batch_script JOB [FILE]');
  const { ids, tasks } = await resolveJobIds(call, [parseJobId(id)]);
  const { taskId } = tasks.get(ids[0]!.number) ?? failUsage(`Invalid job id specified: ${id}`);
  const { dataBase64 } = await requestTask(call, 'task.payload', { taskId, path: SCRIPT_PATH });
  const script = Buffer.from(dataBase64, 'base64');
  if (path === '-') {
    call.platform.stdout.write(script);
    return;
  }
  try {
    writeFileSync(path, script);
  } catch (error) {
    failUsage(`failed to open file \`${path}\`: ${(error as Error).message}`);
  }
  call.print([`batch script for job ${id} written to ${path}`]);
}
