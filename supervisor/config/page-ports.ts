/** Where masters and agents of one machine listen for HTTP. */
const first = { master: 5050, agent: 5051 } as const;
/** Between those of one kind. */
const APART = 100;

/** Browsers and Node's `fetch` ask nobody there: https://fetch.spec.whatwg.org/#port-blocking. */
export const BLOCKED_PORTS: ReadonlySet<number> = new Set([
  ...[5060, 5061, 6000, 6566, 6665, 6666, 6667, 6668, 6669, 6679, 6697, 10_080],
]);
/** Far enough from all that is blocked, and from the other kind. */
const ASIDE = 50;

type Kind = keyof typeof first;

/** Of the master or agent of this number, from 1 on. */
export function pagePort(kind: Kind, number: number, portOffset: number): number {
  const port = first[kind] + (number - 1) * APART + portOffset;
  return BLOCKED_PORTS.has(port) ? port + ASIDE : port;
}

/** Of all of one kind, in the order of their numbers. */
export function pagePorts(kind: Kind, count: number, portOffset: number): readonly number[] {
  return Array.from({ length: count }, (_, index) => pagePort(kind, index + 1, portOffset));
}
