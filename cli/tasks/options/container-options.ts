/** The container and sandbox options of `submit`. */
import { resolve } from 'node:path';
import { type Command, InvalidArgumentError, Option } from 'commander';
import type { ContainerRequest } from '#protocol/tasks/spec/container-request.ts';

type Container = NonNullable<ContainerRequest['container']>;

export interface ContainerOptions extends Omit<Container, 'mounts' | 'parameters'> {
  readonly image?: string;
  readonly sandbox?: boolean;
  readonly mount?: Container['mounts'];
  readonly docker?: Container['parameters'];
}

export function addContainerOptions(command: Command): void {
  command
    .option(
      '--image <name>',
      'run in a container of this image; your variables are passed only with --export',
    )
    .option('--sandbox', "isolate the task: it sees only the host's programs and your directory")
    .option(
      '--mount <path[:target][:ro]>',
      'mount a directory or file into a task with --image or --sandbox',
      collectMounts,
    )
    .option('--network <name>', 'host or none; with --image also bridge (default: host)')
    .option(
      '--publish <port[/udp]>',
      "publish a container port on the agent's $PORT0",
      collectPorts,
    )
    .option('--entrypoint <program>', "override the image's entrypoint")
    .addOption(new Option('--pull <when>', 'when to pull the image').choices(['missing', 'always']))
    .option('--privileged', 'run a privileged container')
    .option(
      '--docker <NAME=VALUE>',
      'pass an option to docker run, such as shm-size=1g',
      collectParameters,
    );
}

export function buildContainerFields(options: ContainerOptions): ContainerRequest {
  const { image, sandbox, network, publish, entrypoint, pull, privileged } = options;
  const container = Object.entries({
    network,
    publish,
    entrypoint,
    pull,
    privileged,
    mounts: options.mount,
    parameters: options.docker,
  }).filter(([, value]) => value !== undefined);
  return {
    ...(image !== undefined && { image }),
    ...(sandbox && { sandbox }),
    ...(container.length > 0 && { container: Object.fromEntries(container) }),
  };
}

function collectMounts(text: string, previous: readonly object[] = []): object[] {
  const [, path, target, mode] = /^([^:]+)(?::(\/[^:]*))?(?::(ro|rw))?$/.exec(text) ?? [];
  if (path === undefined)
    throw new InvalidArgumentError('Expected a path such as /data, /data:/in or /data:/in:ro.');
  const source = resolve(path);
  return [...previous, { source, target: target ?? source, readOnly: mode === 'ro' }];
}

function collectPorts(text: string, previous: readonly object[] = []): object[] {
  const [, port, protocol = 'tcp'] = /^(\d+)(?:\/(tcp|udp))?$/.exec(text) ?? [];
  if (port === undefined)
    throw new InvalidArgumentError(
      "Expected only the container's port, such as 80 or 53/udp. The agent chooses the host port.",
    );
  return [...previous, { port: Number(port), protocol }];
}

function collectParameters(text: string, previous: readonly object[] = []): object[] {
  const [, key, value] = /^([a-z-]+)=(.*)$/s.exec(text) ?? [];
  if (key === undefined) throw new InvalidArgumentError('Expected NAME=VALUE: shm-size=1g.');
  return [...previous, { key, value }];
}
