/** What docker.ts and bubblewrap.ts take and give: each turns a launch in a container into that of a plain process. */
import type { LaunchSpec } from '../../../actors/ports/processes.ts';
import type { User } from '../processes/linux/users.ts';
import type { Made, Notes } from './docker/notes.ts';
import type { FoundMount } from './mounts.ts';

export interface Place {
  /** Undefined: the agent's own account. */
  readonly user: User | undefined;
  /** The sandbox's own directory, which may not be there yet. */
  readonly work: string;
  readonly notes: Notes;
  /** With the directory in which it starts. */
  readonly mounts: readonly FoundMount[];
  /** With the lines that make sources of mounts. */
  readonly prelude: readonly string[];
  /** The launch is not wanted any more. */
  readonly signal: AbortSignal;
}

export interface Prepared {
  readonly made: Made;
  readonly spec: LaunchSpec;
}
