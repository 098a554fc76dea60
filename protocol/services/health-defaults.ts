/**
 * The defaults for health that differ from those of release 1.0 (decision 92). A version stores the
 * old default, and the new one is derived when it is needed. So an unchanged file remains the same
 * version, and versions that 1.0 has stored get the new defaults too.
 */
import type { TaskRequest } from '../tasks/task-request.ts';

export const STORED_DEFAULTS = { minReadySeconds: 1, gracePeriodSeconds: 10 } as const;
type Field = keyof typeof STORED_DEFAULTS;

/** Nothing but its survival shows that a program without a check has started. */
const UNCHECKED_MIN_READY_SECONDS = 10;
/** Shorter than an update of three instances takes anyway. */
const CHECKED_TRIAL_SECONDS = 5;
/** Mesos' default for `delaySeconds`. */
const DEFAULT_DELAY_SECONDS = 15;

export interface HealthSettings {
  /** The fields that the file sets to their stored default. */
  readonly explicit?: readonly Field[];
  readonly update: { readonly minReadySeconds: number; readonly deadlineSeconds: number };
}

interface Definition {
  readonly request: Pick<TaskRequest, 'healthCheck' | 'readinessCheck'>;
  readonly settings: HealthSettings;
}

/** Returns the value of `explicit` for the values in a file. */
export function listExplicit(given: Partial<Record<Field, number>>): Field[] | undefined {
  const fields = Object.keys(STORED_DEFAULTS) as Field[];
  const found = fields.filter((field) => given[field] === STORED_DEFAULTS[field]);
  return found.length > 0 ? found : undefined;
}

/** Returns how long an instance must stay ready to become available. */
export function getMinReadySeconds({ request, settings }: Definition): number {
  if (request.readinessCheck !== undefined) return settings.update.minReadySeconds;
  return extendMinReady(settings, UNCHECKED_MIN_READY_SECONDS);
}

/** Returns how long one instance of a new version must stay ready before its deployment can succeed. */
export function getTrialSeconds({ settings }: Definition): number {
  return extendMinReady(settings, CHECKED_TRIAL_SECONDS);
}

/**
 * Returns the health check of an instance's task. By default, a program has the deployment's deadline
 * for its first success. Checks then begin at once, so that this grace period ends as early as it can.
 */
export function getHealthCheck({ request, settings }: Definition): TaskRequest['healthCheck'] {
  const { healthCheck: check } = request;
  if (!check || !isDefault(settings, 'gracePeriodSeconds', check.gracePeriodSeconds)) return check;
  return {
    ...check,
    gracePeriodSeconds: Math.max(check.gracePeriodSeconds, settings.update.deadlineSeconds),
    delaySeconds: check.delaySeconds === DEFAULT_DELAY_SECONDS ? 0 : check.delaySeconds,
    startIntervalSeconds: check.startIntervalSeconds ?? 1,
  };
}

/** Returns the fields that have a stored default, as the file has given them. */
export function omitHealthDefaults({ request: { healthCheck }, settings }: Definition): object {
  const given = (field: Field, value: number) => ({
    [field]: isDefault(settings, field, value) ? undefined : value,
  });
  return {
    explicit: undefined,
    update: { ...settings.update, ...given('minReadySeconds', settings.update.minReadySeconds) },
    healthCheck: healthCheck && {
      ...healthCheck,
      ...given('gracePeriodSeconds', healthCheck.gracePeriodSeconds),
    },
  };
}

/** The result leaves half of a short deadline for the start. */
function extendMinReady(settings: HealthSettings, seconds: number): number {
  const { minReadySeconds, deadlineSeconds } = settings.update;
  if (!isDefault(settings, 'minReadySeconds', minReadySeconds)) return minReadySeconds;
  return Math.max(minReadySeconds, Math.min(seconds, deadlineSeconds / 2));
}

function isDefault({ explicit = [] }: HealthSettings, field: Field, value: number): boolean {
  return value === STORED_DEFAULTS[field] && !explicit.includes(field);
}
