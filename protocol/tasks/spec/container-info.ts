/**
 * The fields of Mesos' `ContainerInfo` that select a task's isolation: an image container or a
 * sandbox.
 */
import { z } from 'zod';
import { limits } from '../../core/limits.ts';
import { dockerParameters, hostnamePattern } from './docker-parameters.ts';
import { unlessEmpty } from './process-text.ts';

/** The maximum number of volumes, and of published ports, per container. */
export const CONTAINER_ITEMS_MAX = 64;

export const imageName = z
  .string()
  .max(512)
  .regex(
    /^([A-Za-z0-9][\w.-]*(:\d+)?\/)?[a-z0-9][a-z0-9._-]*(\/[a-z0-9][a-z0-9._-]*)*(:\w[\w.-]{0,127})?(@sha256:[0-9a-f]{64})?$/,
    'an image name in lower case: debian:12, registry.example:5000/team/app:1.4',
  );
export const networkName = z
  .string()
  .regex(/^[A-Za-z0-9][\w.-]{0,127}$/, 'host, bridge, none, or the name of a Docker network');
export const portNumber = z.int().min(1).max(65_535);
export const portProtocol = z.enum(['tcp', 'udp']);

export const mountPath = z
  .string()
  .max(limits.pathBytes)
  .regex(/^[^\0\n]+$/, 'a path, on one line')
  .refine((path) => !path.split('/').includes('..'), 'a path without ".."');
export const mountTarget = mountPath.refine(
  (path) => !/^[/.]*$/.test(path),
  'a path below "/", or below the sandbox',
);
export const pathInSandbox = mountPath.refine(
  (path) => !path.startsWith('/'),
  'a path relative to the sandbox, without a leading "/"',
);

const driverOption = z.object({
  key: z.string().max(256),
  value: z.string().max(limits.pathBytes),
});
const dockerVolume = z.object({
  /** The name of a Docker volume, or a path. */
  name: mountPath,
  driver: unlessEmpty(z.string().max(256)),
  driver_options: z
    .object({ parameter: z.array(driverOption).max(CONTAINER_ITEMS_MAX).default([]) })
    .optional(),
});

/** Relative paths are resolved against the task's sandbox. */
const volume = z
  .object({
    container_path: mountTarget,
    mode: z.enum(['RW', 'RO']).default('RW'),
    host_path: mountPath.optional(),
    source: z
      .discriminatedUnion('type', [
        z.object({ type: z.literal('DOCKER_VOLUME'), docker_volume: dockerVolume }),
        z.object({ type: z.literal('HOST_PATH'), host_path: z.object({ path: mountPath }) }),
        z.object({
          type: z.literal('SANDBOX_PATH'),
          sandbox_path: z.object({
            type: z.enum(['SELF', 'PARENT']).default('SELF'),
            path: pathInSandbox,
          }),
        }),
      ])
      .optional(),
  })
  .refine(({ host_path, source }) => (host_path === undefined) !== (source === undefined), {
    message: 'give either host_path or source',
  });
export type ContainerVolume = z.output<typeof volume>;

const portMappings = z
  .array(
    z.object({
      host_port: portNumber,
      container_port: portNumber,
      protocol: z.string().toLowerCase().pipe(portProtocol).optional(),
    }),
  )
  .max(CONTAINER_ITEMS_MAX);

export const containerFields = {
  type: z.enum(['DOCKER', 'MESOS']).optional(),
  docker: z
    .object({
      /** Some frameworks always send `docker`, with an empty image if the type is MESOS. */
      image: unlessEmpty(imageName),
      /** Default: HOST. USER selects the network in `network_infos`. */
      network: z.enum(['HOST', 'BRIDGE', 'NONE', 'USER']).optional(),
      port_mappings: portMappings.optional(),
      privileged: z.boolean().optional(),
      parameters: dockerParameters.optional(),
      force_pull_image: z.boolean().optional(),
    })
    .optional(),
  /** This image is also run by the Docker engine. */
  mesos: z
    .object({
      image: z
        .object({
          type: z.literal('DOCKER'),
          docker: z.object({ name: imageName }),
          cached: z.boolean().optional(),
        })
        .optional(),
    })
    .optional(),
  /**
   * Mesozoo extension: runs the host's programs in a private file system view. Volumes without an
   * image imply it.
   */
  sandbox: z.object({ network: z.enum(['HOST', 'NONE']).optional() }).optional(),
  volumes: z.array(volume).max(CONTAINER_ITEMS_MAX).optional(),
  hostname: unlessEmpty(z.string().regex(hostnamePattern, 'a host name')),
  network_infos: z
    .array(z.object({ name: unlessEmpty(networkName), port_mappings: portMappings.optional() }))
    .max(1)
    .optional(),
};
export type ContainerInfo = z.output<z.ZodObject<typeof containerFields>>;

/** Returns undefined if the task has no image. */
export function getImage(container: ContainerInfo | undefined): string | undefined {
  return container?.docker?.image ?? container?.mesos?.image?.docker.name;
}

export interface ContainerId {
  readonly value: string;
  readonly parent?: ContainerId;
}

export interface ContainerStatus {
  readonly container_id: ContainerId;
  /** One entry: the container's address if it has one, otherwise the agent's. */
  readonly network_infos: readonly {
    readonly name?: string;
    readonly ip_addresses: readonly {
      readonly protocol: 'IPv4' | 'IPv6';
      readonly ip_address: string;
    }[];
  }[];
  readonly executor_pid?: number;
  /** Mesozoo extension: the Docker id of the task's container. */
  readonly docker_id?: string;
}
