/**
 * The kinds of health and readiness check, as tagged unions. Requests and Mesos' messages have one
 * optional field for each kind, and code that reads those fields would not notice a new one. The
 * unions are derived from the schemas in health.ts, so a new kind there breaks each `switch` and
 * table that must learn of it.
 */
import type { HealthCheckInfo, ProbeFields } from './health.ts';

/** The kinds of check in Mesos' messages. Each has a field of the same name in lower case. */
export const checkTypes = ['COMMAND', 'HTTP', 'TCP'] as const;

/** What a request's check does. The kind is the name of its field; `argv` is a command without a shell. */
export type Probe = {
  [Kind in keyof ProbeFields]-?: {
    readonly kind: Kind;
    readonly settings: NonNullable<ProbeFields[Kind]>;
  };
}[keyof ProbeFields];

/** What one of Mesos' checks does, as the agent runs it. */
export type MesosProbe = {
  [Type in HealthCheckInfo['type']]: {
    readonly type: Type;
    readonly settings: NonNullable<HealthCheckInfo[Lowercase<Type>]>;
  };
}[HealthCheckInfo['type']];

/** A kind that connects has a `port`, which needs a network and may be given by name. */
const CONNECTS = { command: false, argv: false, http: true, tcp: true } as const satisfies {
  [One in Probe as One['kind']]: One['settings'] extends { port?: unknown } ? true : false;
};

export const probeKinds = Object.keys(CONNECTS) as readonly Probe['kind'][];
export type PortKind = Extract<Probe, { settings: { port?: unknown } }>['kind'];
export const portKinds = probeKinds.filter((kind): kind is PortKind => CONNECTS[kind]);

/** A valid check has exactly one kind. An unvalidated one without any counts as an empty command. */
export function toProbe(check: ProbeFields): Probe {
  const kind = probeKinds.findLast((one) => check[one] !== undefined) ?? 'command';
  return { kind, settings: check[kind] ?? '' } as Probe;
}

/** The schema has checked that the field of the check's type is set. */
export function toMesosProbe(
  check: Pick<HealthCheckInfo, 'type' | Lowercase<MesosProbe['type']>>,
): MesosProbe {
  const { type } = check;
  return { type, settings: check[type.toLowerCase() as Lowercase<typeof type>] } as MesosProbe;
}

/** Returns the field that has the check's port, if it has one. Accepts Mesos' form too. */
export function findPortKind(check: Partial<Record<PortKind, unknown>> = {}): PortKind | undefined {
  return portKinds.find((kind) => check[kind] !== undefined);
}
