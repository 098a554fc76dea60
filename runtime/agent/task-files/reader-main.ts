/** `reader-main.ts [UID GID]`: becomes that account, and carries out what its agent asks of reading.ts until that lets go. */
import { becomeUser } from '../../auth/become-user.ts';
import { fileError } from './failures.ts';
import type { ReaderAnswer, ReaderCall } from './readers.ts';
import { reading } from './reading.ts';

const [uid, gid] = process.argv.slice(2).map(Number);
if (uid !== undefined && gid !== undefined) becomeUser({ uid, gid });

const answer = (message: ReaderAnswer) => process.send!(message);
process.on('message', ({ id, name, given }: ReaderCall) => {
  (reading[name] as (...given: readonly unknown[]) => Promise<unknown>)(...given).then(
    (value) => answer({ id, value }),
    (error) => answer({ id, error: fileError(error).toBody() }),
  );
});
