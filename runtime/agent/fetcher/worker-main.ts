/** A worker: becomes the task's account and does one job. It leads a process group, which ends with the job or the agent. */
import { createWriteStream, openSync } from 'node:fs';
import { unlink } from 'node:fs/promises';
import { pipeline } from 'node:stream/promises';
import { becomeUser } from '../../auth/become-user.ts';
import { fileError } from '../task-files/failures.ts';
import { contentOf, extract, formatOf } from './archives.ts';
import { Budget, type Bytes } from './budget.ts';
import { download } from './download.ts';
import { FIRST_DESCRIPTOR, type Item, type Job, type Report } from './job.ts';
import { Tree } from './tree.ts';

const report = (message: Report) => process.send!(message);
const end = () => process.kill(0, 'SIGKILL');

if (!process.connected) end();
process.on('disconnect', end);
process.once('message', (job: Job) =>
  carryOut(job).then(
    () => report({ type: 'done' }),
    (error) => report({ type: 'failed', error: fileError(error).toBody() }),
  ),
);

async function carryOut(job: Job): Promise<void> {
  // The account may not be let through the directories above it, nor into that of the cache.
  process.chdir(job.directory);
  if (job.user !== undefined) becomeUser(job.user);
  process.umask(0o022);
  const budget = new Budget('/proc/self/cwd', job.bytesMax);
  if ('download' in job)
    return pipeline(
      budget.counted(download(job.download, budget, job.stallMs)),
      createWriteStream('', { fd: FIRST_DESCRIPTOR, flush: true }),
    );
  const tree = new Tree('.', budget);
  for (const [index, item] of job.items.entries()) {
    report({ type: 'began', index });
    const { cached } = item;
    await place(
      item,
      cached === undefined ? download(item, budget, job.stallMs) : contentOf(cached),
      tree,
    );
  }
}

/** As in Mesos, an archive stays beside what it held, unless it comes from the cache. */
async function place(item: Item, bytes: Bytes, tree: Tree): Promise<void> {
  const { name, cached, executable } = item;
  const format = item.extract && !executable ? formatOf(name) : undefined;
  if (format !== undefined && cached !== undefined) return extract(name, cached, tree);
  const path = await tree.file(name, bytes, executable ? 0o755 : 0o644);
  if (format === undefined) return;
  await extract(name, openSync(path, 'r'), tree);
  if (format === 'compressed') await unlink(path);
}
