/**
 * The part of a launch spec that describes its container. Implemented in
 * `runtime/agent/containers/`.
 */
import type { ContainerUser } from '#protocol/services/spec/container-user.ts';
import type { NetworkAttachment } from '#protocol/services/spec/networks.ts';
import type { DockerParameters } from '#protocol/tasks/spec/docker-parameters.ts';

/** Relative paths are inside the attempt's sandbox, where a missing source is created. */
export interface Mount {
  readonly source: string;
  readonly target: string;
  readonly readOnly: boolean;
  /** The agent chose the source, not the task, so the task's account need not reach it. */
  readonly isAgentManaged?: boolean;
  /** Set if the source is this volume, and the target is the path that the task gave it. */
  readonly volumeName?: string | undefined;
  /** Also creates a missing source on the host, with the permissions of the task's account. */
  readonly isMade?: boolean;
  /** Options of `docker run --volume`: an SELinux label, and a propagation. */
  readonly bindOptions?: readonly string[];
}

/** A named Docker volume. The engine creates it on first use, and it outlives the task. */
export interface EngineVolume extends Pick<Mount, 'target' | 'readOnly'> {
  readonly name: string;
  readonly driver?: string | undefined;
  readonly options?: Readonly<Record<string, string>>;
}

interface Common {
  /** In addition to the sandbox and the working directory. */
  readonly mounts: readonly Mount[];
  /** `host` or `none`. For an image also `bridge`, or the name of a Docker network. */
  readonly network: string;
  readonly hostname?: string | undefined;
  /**
   * Shell lines that run on the host before the container starts, with the task's account and
   * directory (actors/agent/launch/prelude.ts).
   */
  readonly prelude: readonly string[];
}

/**
 * A Docker container. The launch's `argv` follows the entry point; if it is empty, the image's
 * command runs.
 */
export interface ImageSpec extends Common {
  readonly kind: 'image';
  readonly image: string;
  readonly alwaysPull: boolean;
  /** Overrides the image's entry point. An empty string removes it. */
  readonly entrypoint?: string | undefined;
  /**
   * If the task names no directory, start in the sandbox instead of the image's working directory.
   */
  readonly startsInSandbox: boolean;
  readonly published: readonly PublishedPort[];
  /** Published ports that are not among the task's resources. With `hostPort: 0`, Docker chooses. */
  readonly direct?: readonly PublishedPort[];
  /** Replaces `network`. */
  readonly attachment?: NetworkAttachment | undefined;
  readonly engineVolumes: readonly EngineVolume[];
  /** If the task would run as root, run as the image's user instead. */
  readonly prefersImageUser: boolean;
  /** Set if the image runs as it declares, and its empty volumes are prepared from it. */
  readonly declared?: {
    readonly user: ContainerUser;
    /** The default of the parameter `init`. */
    readonly hasInit: boolean;
    /** An image without a working directory starts in `/`, not in the sandbox. */
    readonly defaultsToRoot: boolean;
    /** Set if the container outlasts the task, and this instance's next task starts it again. */
    readonly keptFor?: KeptInstance | undefined;
  };
  readonly privileged: boolean;
  readonly parameters: DockerParameters;
}

export interface KeptInstance {
  readonly service: string;
  readonly index: string;
  readonly owner: string | undefined;
}

/** A bubblewrap sandbox. */
export interface SandboxSpec extends Common {
  readonly kind: 'sandbox';
}

export type ContainerSpec = ImageSpec | SandboxSpec;

export interface PublishedPort {
  /** Default: all addresses of the host. */
  readonly hostAddress?: string | undefined;
  /** Nothing is bound on the host: `hostPort` only names the port for checks. */
  readonly isUnbound?: boolean;
  readonly hostPort: number;
  readonly port: number;
  readonly protocol: 'tcp' | 'udp';
}

/** Identifies the container of a started command. Plain data that can be checkpointed. */
export interface ContainerIdentity {
  readonly kind: ContainerSpec['kind'];
  /** The name of the attempt's sandbox. */
  readonly sandbox: string;
  /** Docker's container id. */
  readonly id?: string | undefined;
  readonly network: string;
  /** The container's IP address, if it has its own network. */
  readonly address?: string | undefined;
  readonly published?: readonly PublishedPort[];
  /** Where the container differs from its spec. */
  readonly warning?: string | undefined;
}
