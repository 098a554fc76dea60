/** The container fields of a task request, and their conversion to Mesos' `ContainerInfo`. */
import { z } from 'zod';
import type { Constraint } from '../../resources/constraints.ts';
import { listPorts, type Resources } from '../../resources/resources.ts';
import {
  CONTAINER_ITEMS_MAX,
  type ContainerInfo,
  type ContainerVolume,
  imageName,
  mountPath,
  mountTarget,
  networkName,
  portNumber,
  portProtocol,
} from './container-info.ts';
import { dockerParameters } from './docker-parameters.ts';

const mount = z.strictObject({
  source: mountPath.describe('A path on the host; a relative path is in the sandbox'),
  target: mountTarget.describe('The path inside the container'),
  readOnly: z.boolean().optional(),
});

export const containerRequestFields = {
  image: imageName
    .optional()
    .describe(
      "Runs the task in a container of this image, which is pulled if missing; without command and argv, runs the image's default command",
    ),
  sandbox: z
    .boolean()
    .optional()
    .describe(
      "Isolates the task with bubblewrap: it sees only the host's programs, its own directory and its mounts, and no other processes",
    ),
  container: z
    .strictObject({
      network: networkName.optional(),
      mounts: z.array(mount).max(CONTAINER_ITEMS_MAX).optional(),
      publish: z
        .array(z.strictObject({ port: portNumber, protocol: portProtocol.optional() }))
        .max(CONTAINER_ITEMS_MAX)
        .optional(),
      entrypoint: mountPath.or(z.literal('')).optional(),
      pull: z.enum(['missing', 'always']).optional(),
      privileged: z.boolean().optional(),
      parameters: dockerParameters.optional(),
    })
    .optional()
    .describe(
      'With `image` or `sandbox`: `network` (host, none) and `mounts`. With `image` only: the bridge network, ports to `publish` on $PORT0, $PORT1, …, `entrypoint`, `pull`, `privileged`, and `parameters` of `docker run`',
    ),
};
export type ContainerRequest = z.output<z.ZodObject<typeof containerRequestFields>>;

/** Returns an error message if the container fields are inconsistent. */
export function validateContainerRequest(request: ContainerRequest): string | undefined {
  const { image, sandbox, container } = request;
  if (image !== undefined && sandbox) return 'give image or sandbox, not both';
  if (container === undefined) return undefined;
  const { network, mounts: _, ...imageFields } = container;
  // An omitted network counts too, because it becomes `bridge` if ports are published.
  const hasOwnPorts = network !== 'host' && network !== 'none';
  if (image !== undefined)
    return container.publish?.length && !hasOwnPorts
      ? `container.publish: the network ${network} has no ports to publish: use bridge`
      : undefined;
  if (!sandbox) return 'container: requires an image or sandbox';
  const unsupported = Object.entries(imageFields).find(([, value]) => value !== undefined);
  if (unsupported !== undefined) return `container.${unsupported[0]}: only with an image`;
  return network !== undefined && hasOwnPorts
    ? 'container.network: bubblewrap isolation supports only host or none'
    : undefined;
}

/** Returns the number of ports to allocate: at least one per published port. */
export function countPorts(request: ContainerRequest & { resources?: { ports?: number } }): number {
  return Math.max(request.resources?.ports ?? 0, request.container?.publish?.length ?? 0);
}

/** Returns `host` for a plain process. */
export function getNetwork({ container }: ContainerRequest): string {
  return container?.network ?? (container?.publish?.length ? 'bridge' : 'host');
}

/** Publishes the first of `ports`. Returns undefined for a plain process. */
export function toContainerInfo(
  { image, sandbox, container = {} }: ContainerRequest,
  ports: Resources['ports'],
): ContainerInfo | undefined {
  if (image === undefined && !sandbox) return undefined;
  const { publish = [], mounts = [], parameters = [], entrypoint } = container;
  const network = getNetwork({ container });
  const volumes = mounts.map(toVolume);
  if (image === undefined)
    return { type: 'MESOS', sandbox: { network: network === 'none' ? 'NONE' : 'HOST' }, volumes };
  const builtIn = (['HOST', 'BRIDGE', 'NONE'] as const).find(
    (one) => one.toLowerCase() === network,
  );
  const allocated = listPorts(ports);
  return {
    type: 'DOCKER',
    volumes,
    ...(builtIn === undefined && { network_infos: [{ name: network }] }),
    docker: {
      image,
      network: builtIn ?? 'USER',
      port_mappings: publish.map(({ port, protocol = 'tcp' }, at) => ({
        host_port: allocated[at]!,
        container_port: port,
        protocol,
      })),
      privileged: container.privileged === true,
      force_pull_image: container.pull === 'always',
      parameters:
        entrypoint === undefined
          ? parameters
          : [...parameters, { key: 'entrypoint', value: entrypoint }],
    },
  };
}

function toVolume({ source, target, readOnly }: z.output<typeof mount>): ContainerVolume {
  return { host_path: source, container_path: target, mode: readOnly ? 'RO' : 'RW' };
}

/** Returns the constraints that exclude agents without the required container runtime. */
export function containerConstraints({ image, sandbox }: ContainerRequest): Constraint[] {
  if (image !== undefined)
    return [
      {
        attribute: 'docker',
        equals: 'yes',
        requirement: 'runtime',
        because: 'it has no Docker engine to run an image',
      },
    ];
  return sandbox
    ? [
        {
          attribute: 'sandbox',
          equals: 'yes',
          requirement: 'runtime',
          because: 'it has no bubblewrap',
        },
      ]
    : [];
}

/** Whether the constraints include those of `containerConstraints` for an image. */
export function needsEngine(constraints: readonly Constraint[]): boolean {
  return constraints.some((one) => one.requirement === 'runtime' && one.attribute === 'docker');
}
