/**
 * The system znodes that a new leader could not recover: malformed, or contradicting themselves or
 * another record. No master writes such data, so it comes from a bug, a damaged backup, or a holder
 * of the system secret. The leader runs without these records, leaves them in the tree for repair,
 * and reports them in its log and in `mesozoo status` (docs/design/masters.md#skipped-records).
 */
import { createMasterWarning, type Problem } from '#protocol/cluster/problems.ts';
import type { AttemptId, TaskId } from '#protocol/core/ids.ts';
import { treePaths } from '#protocol/znodes/paths.ts';
import type { Logger } from '../../ports/actor.ts';
import type { Write, WriteGroup } from './bundled-framework.ts';

export const SKIPPED_RECORD = 'skipping an invalid record';
const REMEDY =
  'correct or delete it (mesozoo zk --auth system:SECRET), then restart the leading master';
const CAUSE_CHARACTERS_MAX = 300;

export class SkippedRecords {
  private readonly log: Logger;
  private readonly causes = new Map<string, string>();
  /** The znodes of the skipped records, children before their parent. */
  private readonly paths = new Set<string>();
  private readonly tasksKeptRunning = new Set<TaskId>();

  constructor(log: Logger) {
    this.log = log;
  }

  /** `children` are the paths of the record's other znodes that exist. */
  add(znode: string, error: unknown, children: readonly string[] = []): void {
    const text = error instanceof Error ? error.message : String(error);
    const cause = text.replace(/\s+/g, ' ').slice(0, CAUSE_CHARACTERS_MAX);
    this.log.error(SKIPPED_RECORD, { znode, cause, remedy: REMEDY });
    this.causes.set(znode, cause);
    for (const path of [...children, znode]) this.paths.add(path);
  }

  /** Call for a task whose record was skipped. */
  keepRunning(taskId: TaskId): void {
    this.tasksKeptRunning.add(taskId);
  }

  /**
   * Whether the attempt must neither be abandoned nor have its updates acknowledged, because a
   * later leader continues it once the record of its task is repaired.
   */
  awaitsRepair(attemptId: AttemptId): boolean {
    const taskId = attemptId.split('.', 1)[0] as TaskId;
    return this.tasksKeptRunning.has(taskId) && this.causes.has(treePaths.task(taskId));
  }

  listProblems(): Problem[] {
    return Array.from(this.causes, ([znode, cause]) => {
      const message = `the record ${znode} is not valid and is ignored (${cause})`;
      return createMasterWarning(`znode${znode}`, { message, remedy: REMEDY });
    });
  }

  /**
   * Adapts the writes that meet a skipped znode, of which their stores know nothing. They would
   * fail, and so end every leadership.
   */
  *adaptWrites(groups: Iterable<WriteGroup>): Generator<WriteGroup> {
    for (const group of groups) {
      if (this.paths.size === 0) yield group;
      else {
        // There may be more of these than fit into one multi.
        for (const write of group) yield* this.deleteChildren(write);
        yield group.flatMap((write) => [...this.deleteParts(write), this.overwrite(write)]);
      }
    }
  }

  private *deleteChildren({ op, path: parent }: Write): Generator<WriteGroup> {
    if (op !== 'delete') return;
    const prefix = `${parent}/`;
    for (const path of this.paths)
      if (path.startsWith(prefix)) yield [this.overwrite({ op: 'delete', path })];
  }

  /** A record that replaces a skipped one must not inherit its other znodes. */
  private deleteParts({ op, path: parent }: Write): Write[] {
    if (op !== 'create' || !this.causes.has(parent)) return [];
    return [...this.paths]
      .filter((path) => path.startsWith(`${parent}/`) && !this.causes.has(path))
      .map((path) => this.overwrite({ op: 'delete', path }));
  }

  private overwrite(write: Write): Write {
    const { op, path } = write;
    if (!this.paths.delete(path)) return write;
    const cause = this.causes.get(path);
    if (this.causes.delete(path))
      this.log.warn('an invalid record is superseded', { znode: path, cause, op });
    return write.op === 'create' ? { op: 'set', path, data: write.data ?? '' } : write;
  }
}
