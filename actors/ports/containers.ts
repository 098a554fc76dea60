/** The part of a launch that says in what the command runs. `runtime/agent/containers/` carries it out. */
import type { DockerParameters } from '../../protocol/tasks/spec/docker-parameters.ts';

/** Paths that do not begin with "/" lie in the attempt's sandbox; a source there is made where it is missing. */
export interface Mount {
  readonly source: string;
  readonly target: string;
  readonly readOnly: boolean;
  /** The agent has chosen the source, not the task: nobody is asked whether it may be mounted. */
  readonly isAgents?: boolean;
  /** A source on the machine is made too where it is missing, with the rights of the task's account. */
  readonly isMade?: boolean;
}

/** One that Docker's engine keeps by its name, and makes when it is first used. It outlives the task. */
export interface EngineVolume extends Pick<Mount, 'target' | 'readOnly'> {
  readonly name: string;
  readonly driver?: string | undefined;
  readonly options?: Readonly<Record<string, string>>;
}

interface Common {
  /** Beside its sandbox, and the directory in which it starts. */
  readonly mounts: readonly Mount[];
  /** `host`, `none`; of an image also `bridge`, or the name of one that the engine has. */
  readonly network: string;
  readonly hostname?: string | undefined;
  /** Lines of shell that run before it, outside, with its account and in its directory: actors/agent/launch/prelude.ts. */
  readonly prelude: readonly string[];
}

/** By Docker's engine. The launch's `argv` follows the entry point; where it is empty the image says what runs. */
export interface ImageSpec extends Common {
  readonly kind: 'image';
  readonly image: string;
  readonly alwaysPull: boolean;
  /** Instead of the image's; empty: none. */
  readonly entrypoint?: string | undefined;
  /** Without a directory it starts in its sandbox, even where the image names another place. */
  readonly startsInSandbox: boolean;
  readonly published: readonly PublishedPort[];
  readonly engineVolumes: readonly EngineVolume[];
  /** In place of root it runs as the user that the image names. */
  readonly prefersImagesUser: boolean;
  readonly privileged: boolean;
  readonly parameters: DockerParameters;
}

/** By bubblewrap. */
export interface SandboxSpec extends Common {
  readonly kind: 'sandbox';
}

export type ContainerSpec = ImageSpec | SandboxSpec;

export interface PublishedPort {
  readonly hostPort: number;
  readonly port: number;
  readonly protocol: 'tcp' | 'udp';
}

/** What is known of the container of a command that was started. Plain data, fit for a checkpoint. */
export interface ContainerIdentity {
  readonly kind: ContainerSpec['kind'];
  /** The name of the attempt's sandbox. */
  readonly sandbox: string;
  /** The engine's. */
  readonly id?: string | undefined;
  readonly network: string;
  /** In a network of its own. */
  readonly address?: string | undefined;
  readonly published?: readonly PublishedPort[];
}
