/**
 * Service registration and discovery. Each instance is an ephemeral znode
 * `/services/<name>/<instance>` with JSON data. Curator's `ServiceDiscovery` and the services
 * framework register instances in the same place and format.
 */
import { z } from 'zod';
import { tryParseJson } from '#protocol/core/codec.ts';
import { encodeInstance, SERVICES_PATH } from '#protocol/services/instance-znode.ts';
import { baseName } from '#protocol/znodes/paths.ts';
import type { CoordClient } from '../contract.ts';
import { type RecipeDeps, toText } from './common.ts';
import { watchChildren } from './group.ts';
import { Presence, type PresenceHandlers } from './presence.ts';

/** Unknown fields are preserved. */
const instanceSchema = z.looseObject({
  id: z.string(),
  hostname: z.string().optional(),
  ports: z.array(z.int()).optional(),
});
export type ServiceInstance = z.infer<typeof instanceSchema>;

/** Keeps an instance registered across sessions, until `withdraw`. */
export class Registration {
  private readonly presence: Presence;
  private readonly service: string;

  constructor(
    deps: RecipeDeps,
    service: string,
    instance: ServiceInstance,
    handlers?: PresenceHandlers,
  ) {
    this.service = service;
    const path = `${SERVICES_PATH}/${service}/${instance.id}`;
    this.presence = new Presence(
      deps,
      path,
      encodeInstance(service, instance, 'DYNAMIC'),
      handlers,
    );
  }

  /** The id cannot change. */
  update(instance: Omit<ServiceInstance, 'id'>): void {
    const id = baseName(this.presence.path);
    this.presence.set(encodeInstance(this.service, { ...instance, id }, 'DYNAMIC'));
  }

  withdraw(done?: () => void): void {
    this.presence.stop(done);
  }
}

/**
 * Calls `handler` with the instances sorted by id, after the initial load and after each change. An
 * instance with invalid data is omitted and reported to `onInvalid`.
 */
export function discover(
  client: CoordClient,
  service: string,
  handler: (instances: readonly ServiceInstance[]) => void,
  onInvalid: (path: string, message: string) => void = () => undefined,
): { stop(): void } {
  return watchChildren(client, `${SERVICES_PATH}/${service}`, (nodes) =>
    handler(
      nodes.flatMap(({ path, data }) => {
        const parsed = instanceSchema.safeParse(tryParseJson(toText(data)));
        if (parsed.success) return [addHostAndPorts(parsed.data)];
        onInvalid(path, z.prettifyError(parsed.error));
        return [];
      }),
    ),
  );
}

/** An instance that Curator has registered has only `address` and `port`. */
function addHostAndPorts(instance: ServiceInstance): ServiceInstance {
  const { address, port } = instance;
  return {
    ...(typeof address === 'string' && { hostname: address }),
    ...(typeof port === 'number' && { ports: [port] }),
    ...instance,
  };
}
