/**
 * Service registration and discovery. Each instance is an ephemeral znode
 * `/services/<name>/<instance>` with JSON data. Instances run by the services framework
 * (examples/service.ts) are registered in the same place.
 */
import { z } from 'zod';
import { baseName } from '../../../protocol/znodes/paths.ts';
import type { CoordClient } from '../contract.ts';
import { type RecipeDeps, toText } from './common.ts';
import { watchChildren } from './group.ts';
import { Presence, type PresenceHandlers } from './presence.ts';

const SERVICES = '/services';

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

  constructor(
    deps: RecipeDeps,
    service: string,
    instance: ServiceInstance,
    handlers?: PresenceHandlers,
  ) {
    const path = `${SERVICES}/${service}/${instance.id}`;
    this.presence = new Presence(deps, path, JSON.stringify(instance), handlers);
  }

  /** The id cannot change. */
  update(instance: Omit<ServiceInstance, 'id'>): void {
    const id = baseName(this.presence.path);
    this.presence.set(JSON.stringify({ ...instance, id }));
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
  return watchChildren(client, `${SERVICES}/${service}`, (nodes) =>
    handler(
      nodes.flatMap(({ path, data }) => {
        const parsed = instanceSchema.safeParse(parseJson(data));
        if (parsed.success) return [parsed.data];
        onInvalid(path, z.prettifyError(parsed.error));
        return [];
      }),
    ),
  );
}

/** Returns undefined for invalid JSON, which every object schema rejects. */
export function parseJson(data: Uint8Array): unknown {
  try {
    return JSON.parse(toText(data));
  } catch (error) {
    if (error instanceof SyntaxError) return undefined;
    throw error;
  }
}
