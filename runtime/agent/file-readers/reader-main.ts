/**
 * `reader-main.ts [UID]`: switches to that account, and runs the operations of operations.ts
 * for the agent until it disconnects.
 */
import { becomeUser } from '../../auth/become-user.ts';
import { tuneForBulkData } from '../../process/v8-flags.ts';
import { toFileError } from './file-errors.ts';
import { operations } from './operations.ts';
import type { ReaderCall, ReaderReply } from './reader-pool.ts';

const [uid] = process.argv.slice(2).map(Number);
if (uid !== undefined) becomeUser({ uid });
tuneForBulkData();

const reply = (message: ReaderReply) => process.send!(message);
process.on('message', ({ id, name, args }: ReaderCall) => {
  (operations[name] as (...args: readonly unknown[]) => Promise<unknown>)(...args).then(
    (value) => reply({ id, value }),
    (error) => reply({ id, error: toFileError(error).toBody() }),
  );
});
