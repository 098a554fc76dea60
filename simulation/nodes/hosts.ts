/**
 * Places the nodes of a run on hosts, as `mesozoo up` and `mesozoo join` do
 * (docs/design/hosts.md#host-keys-and-nats-servers).
 */
import type { World } from '../world/world.ts';

/** The share of agents and clients that run on a host with a NATS server. */
const LOCAL_SHARE = 0.25;

/**
 * Host N runs a NATS server, `coordN` and `masterN`. Its processes know only that server, and those
 * of other hosts know all servers.
 */
export function placeOnHosts(world: World, serverCount: number): void {
  const { server } = world;
  server.routes.setHostCount(serverCount);
  const { hosts } = server.routes;
  server.listHosts = (node) => {
    const number = /^(?:coord|master)(\d+)$/.exec(node)?.[1];
    if (number !== undefined) return [hosts[(Number(number) - 1) % serverCount]!];
    const random = world.random.fork(`host ${node}`);
    return random.chance(LOCAL_SHARE) ? [random.pick(hosts)] : hosts;
  };
}
