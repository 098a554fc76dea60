/** The options of `submit` that say in what a task runs. */
import { resolve } from 'node:path';
import { type Command, InvalidArgumentError, Option } from 'commander';
import type { ContainerRequest } from '../../../protocol/tasks/spec/container-request.ts';

type Container = NonNullable<ContainerRequest['container']>;

export interface ContainerOptions extends Omit<Container, 'mounts' | 'parameters'> {
  readonly image?: string;
  readonly sandbox?: boolean;
  readonly mount?: Container['mounts'];
  readonly docker?: Container['parameters'];
}

export function addContainerOptions(command: Command): void {
  command
    .option('--image <name>', 'in a container of this image, without your variables (--export)')
    .option('--sandbox', "it sees the machine's programs and your directory, and nothing else")
    .option('--mount <path[:target][:ro]>', 'with either: one more directory or file', mounts)
    .option('--network <name>', 'with either: host or none; with an image also bridge (host)')
    .option('--publish <port[/udp]>', 'a port of the container, on $PORT0 of the agent', ports)
    .option('--entrypoint <program>', "instead of the image's")
    .addOption(new Option('--pull <when>', 'the image').choices(['missing', 'always']))
    .option('--privileged', 'the container may do all that root may; for operators')
    .option('--docker <NAME=VALUE>', 'an option of docker run: shm-size=1g', parameters);
}

export function containerFields(options: ContainerOptions): ContainerRequest {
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

function mounts(text: string, before: readonly object[] = []): object[] {
  const [, path, target, mode] = /^([^:]+)(?::(\/[^:]*))?(?::(ro|rw))?$/.exec(text) ?? [];
  if (path === undefined)
    throw new InvalidArgumentError('Expected a path such as /data, /data:/in or /data:/in:ro.');
  const source = resolve(path);
  return [...before, { source, target: target ?? source, readOnly: mode === 'ro' }];
}

function ports(text: string, before: readonly object[] = []): object[] {
  const [, port, protocol = 'tcp'] = /^(\d+)(?:\/(tcp|udp))?$/.exec(text) ?? [];
  if (port === undefined)
    throw new InvalidArgumentError(
      "Expected the container's port alone, 80 or 53/udp: the agent gives it a free one of its own.",
    );
  return [...before, { port: Number(port), protocol }];
}

function parameters(text: string, before: readonly object[] = []): object[] {
  const [, key, value] = /^([a-z-]+)=(.*)$/s.exec(text) ?? [];
  if (key === undefined) throw new InvalidArgumentError('Expected NAME=VALUE: shm-size=1g.');
  return [...before, { key, value }];
}
