/**
 * Schemas for checks of a running task: Mesos' `HealthCheck` and `CheckInfo`, and the shorter form
 * used in task requests. A task that fails its health check too often is killed; the result of a
 * readiness check is only reported.
 */
import { z } from 'zod';
import { orAuto } from '../../core/auto.ts';
import { DAY_SECONDS } from '../../core/units.ts';
import { checkTypes, findPortKind, type PortKind, probeKinds } from './check-kinds.ts';
import { text, unlessEmpty } from './process-text.ts';

/** A value of `consecutive_failures` that is never reached. */
export const NEVER_KILLED = 2 ** 32 - 1;

/** Mesos' defaults. */
export const CHECK_DELAY_SECONDS = 15;
export const CHECK_GRACE_SECONDS = 10;

const port = z.int().min(1).max(65_535);
const path = z
  .string()
  .max(2048)
  .regex(/^\/[!-~]*$/, 'an absolute URL path, with special characters percent-encoded (%20)');
const scheme = z.enum(['http', 'https']);
const headers = z
  .record(
    z.string().regex(/^[\w!#$%&'*+.^`|~-]{1,128}$/, 'the name of an HTTP header'),
    z.string().regex(/^[ -~]{1,2048}$/, 'a header value: 1 to 2048 printable ASCII characters'),
  )
  .refine((all) => Object.keys(all).length <= 16, 'at most 16 headers')
  .optional();
const protocol = z.enum(['IPv4', 'IPv6']).optional();
const seconds = z.number().min(0);
const variable = z.object({ name: text.regex(/^[^=]+$/), value: text.optional() });

const checkType = z.enum(checkTypes);
const command = z.object({
  value: text.min(1),
  shell: z.boolean().default(true),
  arguments: z.array(text).max(1024).optional(),
  environment: z.object({ variables: z.array(variable).max(1000).default([]) }).optional(),
});
const common = {
  type: checkType,
  /** Mesos supports `scheme` and `protocol` only for health checks, and has no `headers`. */
  http: z
    .object({ port, path: unlessEmpty(path), scheme: scheme.optional(), protocol, headers })
    .optional(),
  tcp: z.object({ port, protocol }).optional(),
  delay_seconds: seconds.default(CHECK_DELAY_SECONDS),
  /** From the end of one check to the start of the next. */
  interval_seconds: seconds.default(10),
  /** Not in Mesos: replaces the interval until the first success. */
  start_interval_seconds: seconds.optional(),
  /** Zero means no timeout. */
  timeout_seconds: seconds.default(20),
};

const hasItsField = (check: { readonly type: string } & Record<string, unknown>) =>
  check[check.type.toLowerCase()] !== undefined;
const FIELD_MISSING = 'give "command", "http" or "tcp", matching the check\'s type';

export const healthCheckInfo = z
  .object({
    ...common,
    command: command.optional(),
    consecutive_failures: z.int().min(0).max(NEVER_KILLED).default(3),
    /** Failures are ignored for this long after the task starts, or until the first success. */
    grace_period_seconds: seconds.default(CHECK_GRACE_SECONDS),
  })
  .refine(hasItsField, FIELD_MISSING);
export type HealthCheckInfo = z.output<typeof healthCheckInfo>;

export const checkInfo = z
  .object({
    ...common,
    command: z.object({ command }).optional(),
    /** Not in Mesos: after a success, a failure or a timeout is reported only as the n-th in a row. */
    thresholds: z.object({ failures: z.int().min(1), timeouts: z.int().min(1) }).optional(),
  })
  .refine(hasItsField, FIELD_MISSING);

// ── In task requests ────────────────────────────────────────────────────────────────────────────────────────

const taskPort = z
  .union([port, z.string().regex(/^PORT\d{1,3}$/)], {
    error: "expected a port number, or PORT0, PORT1, … for the task's allocated ports",
  })
  .default('PORT0');
/** A service replaces the name of one of its ports before it submits a task. */
const servicePort = z
  .union([port, z.string().regex(/^(PORT\d{1,3}|[a-z][a-z0-9-]{0,31})$/)], {
    error: 'expected a port number, the name of one of the ports, or PORT0, PORT1, …',
  })
  .default('PORT0');
const createProbeFields = (port: typeof taskPort) => ({
  http: z
    .strictObject({ port, path: path.optional(), scheme: scheme.optional(), headers })
    .optional(),
  tcp: z.strictObject({ port }).optional(),
});
const interval = z.number().min(0.1).max(DAY_SECONDS);
/** One field for each kind of check. Code that depends on the kind uses check-kinds.ts. */
const probeFields = {
  command: text.min(1).optional(),
  argv: z
    .array(text)
    .max(1024)
    .refine(([program]) => Boolean(program), 'a program and its arguments')
    .optional(),
  ...createProbeFields(taskPort),
};
export type ProbeFields = z.input<z.ZodObject<typeof probeFields>>;
const checkFields = {
  ...probeFields,
  delaySeconds: seconds.max(DAY_SECONDS).default(CHECK_DELAY_SECONDS),
  intervalSeconds: interval.default(10),
  /** Shortens the interval until the first success, like Docker's `start_interval`. */
  startIntervalSeconds: interval.optional(),
  timeoutSeconds: z.number().gt(0).max(DAY_SECONDS).default(20),
};
const hasOneKind = (check: Record<string, unknown>) =>
  probeKinds.filter((kind) => check[kind] !== undefined).length === 1;
const ONE_KIND = `give one of ${probeKinds.slice(0, -1).join(', ')} and ${probeKinds.at(-1)}`;

const readinessFields = {
  ...checkFields,
  consecutiveFailures: z
    .int()
    .min(1)
    .max(1_000_000)
    .optional()
    .describe(
      'The failures in a row that make a ready task unready; default: 1, or 2 for timeouts below 20 s',
    ),
};
export const readinessRequest = z.strictObject(readinessFields).refine(hasOneKind, ONE_KIND);
/** Each step of a rollout waits for this check, so it begins at once and repeats often. */
export const serviceReadinessRequest = z
  .strictObject({
    ...readinessFields,
    ...createProbeFields(servicePort),
    delaySeconds: checkFields.delaySeconds.unwrap().default(0),
    intervalSeconds: interval.default(2),
    startIntervalSeconds: interval.default(0.1),
    timeoutSeconds: checkFields.timeoutSeconds.unwrap().default(5),
    consecutiveFailures: orAuto(readinessFields.consecutiveFailures.unwrap()).describe(
      'The failures in a row that make a ready instance unready; `auto`: 1, or 2 for timeouts below 20 s',
    ),
  })
  .refine(hasOneKind, ONE_KIND);
const healthFields = {
  ...checkFields,
  consecutiveFailures: z.int().min(0).max(1_000_000).default(3),
};
const gracePeriod = seconds.max(DAY_SECONDS);
export const healthRequest = z
  .strictObject({ ...healthFields, gracePeriodSeconds: gracePeriod.default(CHECK_GRACE_SECONDS) })
  .refine(hasOneKind, ONE_KIND);
export const serviceHealthRequest = z
  .strictObject({
    ...healthFields,
    ...createProbeFields(servicePort),
    delaySeconds: orAuto(checkFields.delaySeconds.unwrap()).describe(
      'The time before the first check; `auto`: 0, or 15 if `gracePeriodSeconds` is a number',
    ),
    startIntervalSeconds: orAuto(interval).describe(
      'The first interval, which grows to `intervalSeconds` until the first success; `auto`: 1, or `intervalSeconds` if `gracePeriodSeconds` is a number',
    ),
    gracePeriodSeconds: orAuto(gracePeriod).describe(
      'How long failures before the first success are ignored; `auto`: `update.deadlineSeconds`, and at least 10',
    ),
  })
  .refine(hasOneKind, ONE_KIND);

export interface CheckRequests {
  readonly healthCheck?: z.input<typeof healthRequest> | undefined;
  readonly readinessCheck?: z.input<typeof readinessRequest> | undefined;
}

/** Returns the number of allocated ports that the checks refer to. */
export function countCheckPorts({ healthCheck, readinessCheck }: CheckRequests): number {
  const counts = [healthCheck, readinessCheck].map((check) => {
    const kind = findPortKind(check);
    const port = kind && (check![kind]!.port ?? 'PORT0');
    return typeof port === 'string' ? parsePortIndex(port) + 1 : 0;
  });
  return Math.max(...counts);
}

export const NO_NETWORK = 'no port can be checked without a network: check with a command';

/** Accepts checks in either the Mesos or the request form. */
export function usesNetwork(
  ...checks: readonly (Partial<Record<PortKind, unknown>> | undefined)[]
): boolean {
  return checks.some((check) => findPortKind(check) !== undefined);
}

/** Returns 2 for `PORT2`. */
export function parsePortIndex(name: string): number {
  return Number(name.slice('PORT'.length));
}
