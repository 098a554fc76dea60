/** Holds the cron schedules in the leader's memory and persists them as znodes. */

import type { WriteGroup } from '#actors/client/system/bundled-framework.ts';
import { RecordStore, ROOT } from '#actors/client/system/record-store.ts';
import { TreeReader, type TreeReaderDeps } from '#actors/client/tree-reader.ts';
import { hasPrivateFields } from '#actors/shared/auth/private-fields.ts';
import { measureEncrypted, type RecordCipher } from '#actors/shared/auth/record-cipher.ts';
import { toCanonicalJson } from '#actors/shared/canonical-json.ts';
import { decodeStored } from '#protocol/core/checks.ts';
import type { ScheduledJobTask, ScheduleView } from '#protocol/tasks/cron-api.ts';
import type { AclEntry } from '#protocol/znodes/operations.ts';
import { treePaths } from '#protocol/znodes/paths.ts';
import { storedProgress, storedSchedule } from '#protocol/znodes/stored-records.ts';
import { hashRequest } from '../model/identity.ts';
import type { Submission } from '../model/submission.ts';
import { Calendar } from './calendar.ts';

/** The data of `/mesozoo/cron/<name>`, written when the schedule is added or replaced. */
export interface Definition
  extends Pick<
    ScheduleView,
    'schedule' | 'timeZone' | 'missed' | 'overlap' | 'addedAtMs' | 'service' | 'resources'
  > {
  /** The only task, or the first task of a job. */
  readonly submission: ScheduledTask;
  /** The other tasks of a job, each after its dependencies. */
  readonly others?: readonly ScheduledTask[] | undefined;
}

/** The owner is encoded in the znode's name. */
export type ScheduledTask = Omit<Submission, 'owner'> &
  Partial<Pick<ScheduledJobTask, 'dependsOn'>>;

export function listScheduledTasks({ submission, others = [] }: Definition): ScheduledTask[] {
  return [submission, ...others];
}

/** The data of `/mesozoo/cron/<name>/state`, rewritten at each run. */
export type Progress = Pick<
  ScheduleView,
  | 'paused'
  | 'nextAtMs'
  | 'runs'
  | 'lastRun'
  | 'lastSkipped'
  | 'lastSuccess'
  | 'failure'
  | 'overdueAtMs'
> & {
  /** The time of the last restore. A run that was due by then may have taken place, and is held. */
  readonly restoredAtMs?: number | undefined;
  /** The due times of the last runs. One comes again if the clock was ahead when it ran. */
  readonly pastDueAtMs?: readonly number[] | undefined;
};

export interface Schedule {
  /** The stored name, which includes the owner. */
  readonly name: string;
  readonly definition: Definition;
  readonly calendar: Calendar;
  progress: Progress;
}

export class ScheduleStore {
  private readonly reader: TreeReader;
  private readonly cipher: RecordCipher;
  private readonly schedules = new Map<string, Schedule>();
  private readonly records = new RecordStore(treePaths.schedules);
  private readonly dirty = new Set<string>();
  /** The dirty schedules whose definition has changed too. */
  private readonly redefined = new Set<string>();

  constructor(deps: TreeReaderDeps, cipher: RecordCipher) {
    this.cipher = cipher;
    this.reader = new TreeReader(deps);
  }

  get byName(): ReadonlyMap<string, Schedule> {
    return this.schedules;
  }

  put(schedule: Schedule): void {
    this.schedules.set(schedule.name, schedule);
    this.redefined.add(schedule.name);
    this.dirty.add(schedule.name);
  }

  update(schedule: Schedule, change: Partial<Progress>): void {
    schedule.progress = { ...schedule.progress, ...change };
    this.dirty.add(schedule.name);
  }

  remove(name: string): void {
    this.schedules.delete(name);
    this.dirty.add(name);
  }

  encryptClearRecords(bytesMax: number): void {
    for (const schedule of this.schedules.values())
      if (
        hasPrivateFields(schedule.definition) &&
        measureEncrypted(schedule.definition) <= bytesMax
      )
        this.put(schedule);
  }

  /** Loads the schedules from the tree. Calls `done` once. */
  recover(done: () => void): void {
    const { reader, records } = this;
    const read = (name: string) =>
      records.readData(reader, name, (definition) =>
        records.readData(reader, `${name}/state`, (state) => this.load(name, definition, state)),
      );
    reader.start(treePaths.root, () => records.list(reader, read), done);
  }

  /**
   * Encodes the changes immediately. If encoded when sent, a schedule could refer to a run whose
   * task is not written yet.
   */
  takeChanges(acl: AclEntry[], rootAcl: AclEntry[]): WriteGroup[] {
    if (this.dirty.size === 0) return [];
    const root = this.records.has(ROOT) ? [] : [this.records.buildPut(ROOT, '', rootAcl)];
    const groups = [...this.dirty].map((name) => this.buildWrites(name, acl));
    this.dirty.clear();
    this.redefined.clear();
    return [...root, ...groups];
  }

  private buildWrites(name: string, acl: AclEntry[]): WriteGroup {
    const { records } = this;
    const schedule = this.schedules.get(name);
    if (schedule === undefined)
      return [...records.buildDelete(`${name}/state`), ...records.buildDelete(name)];
    if (this.redefined.has(name)) records.put(name, this.cipher.encrypt(schedule.definition));
    records.put(`${name}/state`, schedule.progress);
    return records.takeChanges(acl).flat();
  }

  /**
   * A schedule that cannot be loaded (for example, with a time zone unknown to this Node.js) stays
   * in the tree until it is replaced.
   */
  private load(name: string, data: Uint8Array | undefined, state: Uint8Array | undefined): void {
    try {
      const definition = this.cipher.decrypt(decodeStored<Definition>(data, storedSchedule));
      const progress = decodeStored<Progress>(state, storedProgress);
      const calendar = new Calendar(definition.schedule, definition.timeZone);
      this.schedules.set(name, { name, definition, calendar, progress });
    } catch (error) {
      this.reader.skip(treePaths.schedule(name), error, state && [treePaths.scheduleState(name)]);
    }
  }
}

/**
 * Ignores the encrypted payloads, as idempotency keys do, but treats changed secrets as a
 * difference.
 */
export function isSameDefinition(a: Definition, b: Definition): boolean {
  const serialize = (definition: Definition) => {
    const { submission, others, addedAtMs, ...when } = definition;
    const tasks = listScheduledTasks(definition).map(({ request, payload, dependsOn = [] }) => [
      hashRequest({ request, payload }),
      dependsOn,
      payload?.notify !== undefined,
      payload?.secretsId,
    ]);
    return toCanonicalJson([when, tasks]);
  };
  return serialize(a) === serialize(b);
}
