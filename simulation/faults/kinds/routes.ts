/** Faults of the NATS servers and their routes. Each function returns the repair. */
import type { SeededRandom } from '../../core/random.ts';
import type { World } from '../../world/world.ts';

/** Cuts the link between two hosts. Processes on other hosts still reach both. */
export function cutRoute(
  { server }: World,
  random: SeededRandom,
  from = random.pick(server.routes.hosts),
): () => void {
  const { routes } = server;
  if (routes.hosts.length < 2) return () => undefined;
  const to = random.pick(routes.hosts.filter((host) => host !== from));
  return routes.cut(from, to, { isOneWay: random.chance(0.3) });
}

/** Stops one server, with or without closing its connections. Its host's processes are cut off. */
export function stopNatsServer(
  { server }: World,
  random: SeededRandom,
  host = random.pick(server.routes.hosts),
): () => void {
  if (!server.routes.isUp(host)) return () => undefined;
  server.stop([host], { isSilent: random.chance(0.5) });
  return () => server.start([host]);
}
