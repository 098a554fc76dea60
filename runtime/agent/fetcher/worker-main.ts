/**
 * Entry point of a fetch worker, which switches to the task's account and runs one job. It leads a
 * process group that is killed when the job or the agent ends.
 */
import { createWriteStream, openSync } from 'node:fs';
import { unlink } from 'node:fs/promises';
import { pipeline } from 'node:stream/promises';
import { becomeUser } from '../../auth/become-user.ts';
import { toFileError } from '../file-readers/file-errors.ts';
import { detectArchiveFormat, extract, streamDescriptor } from './archives.ts';
import { type Bytes, WriteBudget } from './budget.ts';
import { download } from './download.ts';
import { FIRST_DESCRIPTOR, type Item, type Job, type Report } from './job.ts';
import { SafeTree } from './tree.ts';

const report = (message: Report) => process.send!(message);
const end = () => process.kill(0, 'SIGKILL');

if (!process.connected) end();
process.on('disconnect', end);
process.once('message', (job: Job) =>
  execute(job).then(
    () => report({ type: 'done' }),
    (error) => report({ type: 'failed', error: toFileError(error).toBody() }),
  ),
);

async function execute(job: Job): Promise<void> {
  // Change directory first: the account may be unable to traverse the parent directories or the
  // cache.
  process.chdir(job.directory);
  if (job.user !== undefined) becomeUser(job.user);
  process.umask(0o022);
  const budget = new WriteBudget('/proc/self/cwd', job.bytesMax);
  if ('download' in job)
    return pipeline(
      budget.meter(download(job.download, budget, job.stallMs)),
      createWriteStream('', { fd: FIRST_DESCRIPTOR, flush: true }),
    );
  const tree = new SafeTree('.', budget);
  for (const [index, item] of job.items.entries()) {
    report({ type: 'began', index });
    const { cached } = item;
    await installItem(
      item,
      cached === undefined ? download(item, budget, job.stallMs) : streamDescriptor(cached),
      tree,
    );
  }
}

/** As in Mesos, an archive is kept beside its extracted contents unless it comes from the cache. */
async function installItem(item: Item, bytes: Bytes, tree: SafeTree): Promise<void> {
  const { name, cached, executable } = item;
  const format = item.extract && !executable ? detectArchiveFormat(name) : undefined;
  if (format !== undefined && cached !== undefined) return extract(name, cached, tree);
  const path = await tree.file(name, bytes, executable ? 0o755 : 0o644);
  if (format === undefined) return;
  await extract(name, openSync(path, 'r'), tree);
  if (format === 'compressed') await unlink(path);
}
