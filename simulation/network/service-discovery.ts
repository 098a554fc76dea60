/** The replies to `$SRV.PING`, `INFO` and `STATS`, which a real process sends from its transport. */
import type { Endpoint } from '#actors/ports/actor.ts';

/** Returns one reply for each service. It lists the endpoints, which is all that clients read. */
export function buildServiceReplies(
  requestSubject: string,
  node: string,
  endpoints: readonly Endpoint[],
): Uint8Array[] {
  const [, verb, requested] = requestSubject.split('.');
  return [...new Set(endpoints.map(({ service }) => service))]
    .filter((service) => requested === undefined || requested === service)
    .map((service) => ({
      type: `io.nats.micro.v1.${verb?.toLowerCase()}_response`,
      name: service,
      id: `${node}.${service}`,
      version: '0.0.0',
      endpoints: endpoints
        .filter((endpoint) => endpoint.service === service)
        .map(({ name, subject, queue }) => ({ name, subject, queue_group: queue })),
    }))
    .map((body) => new TextEncoder().encode(JSON.stringify(body)));
}
