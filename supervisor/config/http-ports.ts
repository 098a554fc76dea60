/** Assigns HTTP ports to the masters and agents of one host. */
const FIRST_PORTS = { master: 5050, agent: 5051 } as const;
/** The distance between the ports of two masters or two agents. */
const PORT_SPACING = 100;

/**
 * Ports that browsers and Node's `fetch` refuse to connect to:
 * https://fetch.spec.whatwg.org/#port-blocking.
 */
export const BLOCKED_PORTS: ReadonlySet<number> = new Set([
  ...[5060, 5061, 6000, 6566, 6665, 6666, 6667, 6668, 6669, 6679, 6697, 10_080],
]);
/** Moves a port clear of all blocked ports and of the other kind's ports. */
const BLOCKED_PORT_SHIFT = 50;

type Kind = keyof typeof FIRST_PORTS;

/** Returns the port of a master or agent; `number` starts at 1. */
export function getHttpPort(kind: Kind, number: number, portOffset: number): number {
  const port = FIRST_PORTS[kind] + (number - 1) * PORT_SPACING + portOffset;
  return BLOCKED_PORTS.has(port) ? port + BLOCKED_PORT_SHIFT : port;
}

/** Returns the ports of masters or agents 1 to `count`. */
export function listHttpPorts(kind: Kind, count: number, portOffset: number): readonly number[] {
  return Array.from({ length: count }, (_, index) => getHttpPort(kind, index + 1, portOffset));
}
