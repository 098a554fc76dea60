/** Looks whether a directory is on this machine, and which one it is: for a user with his rights. */
import type { Processes } from '../../../../actors/ports/processes.ts';
import { directoryPrint, removeMark } from '../../task-files/directory-marks.ts';
import { Readers } from '../../task-files/readers.ts';

type Look = Parameters<Processes['lookAtDirectory']>[0];
type Seen = Parameters<Processes['lookAtDirectory']>[1];

/**
 * A remote file system may never answer, and each question that waits for one holds one of Node's four threads: the others
 * are for the agent's own files.
 */
const AT_ONE_TIME = 2;
const WAITING_MAX = 1000;
/** Its owner removes the mark as soon as it has served; this is for one that was killed before. */
const MARK_KEPT_MS = 600_000;

export class DirectoryLooks {
  private readonly readers = new Readers();
  private readonly waiting: (() => void)[] = [];
  private under = 0;

  look(look: Look, seen: Seen): void {
    if (this.waiting.length >= WAITING_MAX) setImmediate(seen, {});
    else this.waiting.push(() => this.begin(look, seen));
    this.next();
  }

  close(): void {
    this.readers.close();
  }

  private next(): void {
    if (this.under < AT_ONE_TIME) this.waiting.shift()?.();
  }

  private begin(look: Look, seen: Seen): void {
    this.under += 1;
    void this.printOf(look)
      .then(
        (print) => (print === undefined ? {} : { print }),
        (error: Error) => ({ problem: error.message }),
      )
      .then((found) => {
        this.under -= 1;
        this.next();
        seen(found);
      });
  }

  /** Rejects where the agent cannot become the account. */
  private async printOf({ path, mark, account }: Look): Promise<string | undefined> {
    const read = (await this.readers.otherUser(account)) && this.readers.as(account);
    const print = await (read ? read('directoryPrint', path, mark) : directoryPrint(path, mark));
    if (print === undefined || mark === undefined) return print;
    const remove = async () => {
      // Mostly it has gone, and that is not worth a process.
      if ((await directoryPrint(path, mark)) === undefined) return;
      await (read ? read('removeMark', path, mark) : removeMark(path, mark));
    };
    // One that stays does no harm: it is an empty file, and its name is never used again.
    setTimeout(() => remove().catch(() => undefined), MARK_KEPT_MS).unref();
    return print;
  }
}
