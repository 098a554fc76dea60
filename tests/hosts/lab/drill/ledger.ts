/** The ledger in which job.sh records each run, outside the hosts and unknown to the cluster. */
import { chmodSync, readFileSync, writeFileSync } from 'node:fs';
import type { TaskReason } from '#protocol/tasks/task-states.ts';
import type { RequeueView } from '#protocol/tasks/task-views.ts';

export type Entry = Record<'event' | 'id' | 'name' | 'part' | 'host', string | undefined>;

/** What the owner of a job has written. */
export interface Written {
  /** `--retry`. Default: 1. */
  readonly attempts?: number;
  /** The job has a time after which it gives up a silent host. */
  readonly hasWrittenWait?: boolean;
}

/** The reasons of requeues that can follow a command's start, and that it has not caused. */
const INTERRUPTIONS: readonly (TaskReason | undefined)[] = [
  'REASON_AGENT_DRAINING',
  'REASON_AGENT_REMOVED',
  'REASON_AGENT_RESTARTED',
  'REASON_ATTEMPT_UNKNOWN',
  'REASON_EXIT_UNKNOWN',
  'REASON_REQUEUED',
];

export class Ledger {
  private readonly path: string;

  constructor(path: string) {
    this.path = path;
    writeFileSync(path, '');
    chmodSync(path, 0o666);
  }

  read(): Entry[] {
    return readFileSync(this.path, 'utf8')
      .split('\n')
      .map((line) => {
        const [, event, id, name, part, host] = line.split(' ');
        return { event, id, name, part, host };
      });
  }

  /** Lists the starts of the jobs' scripts, without those of their steps. */
  listStarts(): Entry[] {
    return this.read().filter(({ event, part }) => event === 'start' && part === 'batch');
  }

  /** Describes a run of the job that neither its owner nor an interruption accounts for. */
  async findRepeat(
    id: string,
    { attempts = 1, hasWrittenWait = false }: Written,
    readRequeues: () => Promise<readonly RequeueView[]>,
  ): Promise<string | undefined> {
    const hasOverlap = this.read().some((each) => each.id === id && each.event === 'overlap');
    if (hasOverlap && !hasWrittenWait) return 'has run twice at once';
    const starts = this.listStarts().filter((each) => each.id === id).length;
    if (starts <= attempts) return undefined;
    const requeues = await readRequeues();
    const interruptions = requeues.filter(({ reason }) => INTERRUPTIONS.includes(reason)).length;
    return starts <= attempts + interruptions
      ? undefined
      : `has started ${starts} times, with ${attempts} attempts and the requeues [${requeues.map(({ reason }) => reason)}]`;
  }
}
