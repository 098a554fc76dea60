/** Replaces the configuration files of running service instances. */

import type { MasterMessages } from '#protocol/agents/messages.ts';
import type { Processes } from '../../ports/processes.ts';
import type { AttemptManager } from '../attempts/attempt-manager.ts';
import { translateVolumes } from '../launch/container-volumes.ts';
import type { Attempt } from '../model/attempt.ts';

const ERROR_LENGTH_MAX = 512;

export class FileReplacer {
  private readonly attempts: Pick<AttemptManager, 'running'>;
  private readonly processes: Pick<Processes, 'replaceFiles'>;
  /** The highest revision seen. Not checkpointed, because a repeat changes no file. */
  private readonly revisions = new WeakMap<Attempt, number>();

  constructor(
    attempts: Pick<AttemptManager, 'running'>,
    processes: Pick<Processes, 'replaceFiles'>,
  ) {
    this.attempts = attempts;
    this.processes = processes;
  }

  /** Returns the reason if the files were not replaced. */
  replace({ attemptId, revision, files }: MasterMessages['replaceFiles']): string | undefined {
    const attempt = this.attempts.running(attemptId);
    if (attempt === undefined) return 'the task is not running';
    if (revision < (this.revisions.get(attempt) ?? 0)) return 'a later revision has arrived';
    this.revisions.set(attempt, revision);
    const mounted = listMountedPaths(attempt);
    const marked = files.map((file) =>
      mounted.has(file.path) ? { ...file, isMounted: true } : file,
    );
    return this.processes.replaceFiles?.(attemptId, marked)?.slice(0, ERROR_LENGTH_MAX);
  }
}

/** Returns the sources of the container's mounts; those in the sandbox without `./` and `//`. */
function listMountedPaths({ task }: Attempt): ReadonlySet<string> {
  const container = task?.info.container;
  const sources = container ? translateVolumes(container).mounts.map(({ source }) => source) : [];
  return new Set(sources.map((source) => source.replace(/(?<=^|\/)\.\/+|(?<=\/)\/+/g, '')));
}
