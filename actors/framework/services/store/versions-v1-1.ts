/**
 * Converts between a version and its record in releases 1.0 and 1.1. Those stored a number for an
 * omitted field, and did not always note that it was omitted. Such a value keeps the behaviour that
 * it had in 1.1, until the next `apply` shows what the file says.
 */

import { AUTO } from '#protocol/core/auto.ts';
import { resolveAuto } from '#protocol/services/auto-values.ts';
import type { ServiceSettings } from '#protocol/services/service-spec.ts';
import { SERVICE_GRACE_SECONDS } from '#protocol/services/stop-policy.ts';
import { hashTask } from '../model/definitions.ts';
import type { ConvertedValues, Definition, Service, Version } from '../model/records.ts';

const DELAYS = ['healthDelaySeconds', 'shutdownDelaySeconds'] as const;
const EXPLICIT_FIELDS = ['minReadySeconds', 'gracePeriodSeconds'] as const;

/** Has no `auto`, and its health check is in the request. Release 1.0 wrote none of these fields. */
export interface OldVersion extends Version {
  readonly settings: ServiceSettings & {
    /** The fields that the file sets to their placeholder. */
    readonly explicit?: readonly (typeof EXPLICIT_FIELDS)[number][];
    /** Set if the file sets the grace period to its placeholder. */
    readonly killGraceSeconds?: number;
  };
  /** The file omits `maxUnavailable`. */
  readonly mayStopFirst?: boolean;
  /** The file omits `maxSurge`. */
  readonly hasDefaultSurge?: boolean;
  /** The delays that the file sets. Release 1.1 preserves this field, but does not update it. */
  readonly writtenDelays?: readonly (typeof DELAYS)[number][];
}

export function fromOldVersion(record: OldVersion): Version {
  const { mayStopFirst, hasDefaultSurge, writtenDelays = [], ...rest } = record;
  const { explicit = [], killGraceSeconds, ...settings } = record.settings;
  const { healthCheck: check, ...request } = record.request;
  const healthCheck: ServiceSettings['healthCheck'] = check && {
    ...check,
    startIntervalSeconds: check.startIntervalSeconds ?? AUTO,
  };
  const version = { ...rest, request, settings: { ...settings, healthCheck } };
  const placeholders = getPlaceholders(version);
  const values = getValues(version);
  const alternatives = { ...record.alternatives };
  const isMarked = mayStopFirst !== undefined;
  const convert = (field: keyof ConvertedValues, isWritten: boolean, isCertain = isMarked) => {
    const placeholder = placeholders[field];
    if (values[field] !== placeholder) return;
    const omitted = field === 'killGraceSeconds' ? SERVICE_GRACE_SECONDS : AUTO;
    Object.assign(values, { [field]: isWritten ? placeholder : omitted });
    if (!isCertain) Object.assign(alternatives, { [field]: isWritten ? omitted : placeholder });
  };
  convert('maxSurge', !hasDefaultSurge);
  convert('maxUnavailable', !mayStopFirst);
  convert('killGraceSeconds', killGraceSeconds !== undefined);
  for (const field of EXPLICIT_FIELDS) convert(field, explicit.includes(field));
  for (const field of DELAYS) convert(field, writtenDelays.includes(field), false);
  return { ...withValues(version, values), alternatives };
}

/** Returns what release 1.1 would store for the same file, so that it finds the file unchanged. */
export function toOldVersion(version: Version): OldVersion {
  const values = getValues(version);
  const placeholders = getPlaceholders(version);
  const isPlaceholder = (field: keyof ConvertedValues) => values[field] === placeholders[field];
  const written = Object.entries(values).filter(([, value]) => value !== AUTO);
  const numeric = withValues(version, { ...placeholders, ...Object.fromEntries(written) });
  const explicit = EXPLICIT_FIELDS.filter(isPlaceholder);
  return {
    ...version,
    request: { ...version.request, healthCheck: resolveAuto(numeric).healthCheck },
    settings: {
      ...numeric.settings,
      healthCheck: undefined,
      explicit: explicit.length > 0 ? explicit : undefined,
      killGraceSeconds: isPlaceholder('killGraceSeconds') ? values.killGraceSeconds : undefined,
    },
    mayStopFirst: values.maxUnavailable === AUTO,
    hasDefaultSurge: values.maxSurge === AUTO,
    writtenDelays: DELAYS.filter(isPlaceholder),
  };
}

/**
 * Returns the version with the file's value wherever its old record allows that reading, provided
 * that both then run the same task. Compare a file with the result, not with the version itself.
 */
export function disambiguate(version: Version, file: Definition): Version {
  const { alternatives } = version;
  if (alternatives === undefined) return version;
  const confirmed = Object.entries(getValues(file)).filter(
    ([field, value]) => value === alternatives[field as keyof ConvertedValues],
  );
  const reading = withValues(version, { ...getValues(version), ...Object.fromEntries(confirmed) });
  const taskHash = hashTask(reading);
  return taskHash === hashTask(file) ? { ...reading, taskHash, alternatives: undefined } : version;
}

/** Returns the numbers of the versions whose instances the file would not restart. */
export function listVersionsOfTask(service: Service, file: Definition): number[] {
  const taskHash = hashTask(file);
  return [...service.volatile.versions.values()]
    .filter((version) => disambiguate(version, file).taskHash === taskHash)
    .map(({ number }) => number);
}

/** Returns the numbers that an old record has for omitted fields. */
function getPlaceholders(version: Version): Record<keyof ConvertedValues, number> {
  const resolveOmitted = (field: keyof ConvertedValues) =>
    resolveAuto(withValues(version, { ...getValues(version), [field]: AUTO }));
  return {
    maxSurge: resolveOmitted('maxSurge').update.maxSurge,
    maxUnavailable: resolveOmitted('maxUnavailable').update.maxUnavailable,
    minReadySeconds: 1,
    shutdownDelaySeconds: resolveOmitted('shutdownDelaySeconds').shutdown.delaySeconds,
    killGraceSeconds: 3,
    healthDelaySeconds: 15,
    gracePeriodSeconds: 10,
  };
}

function getValues({ request, settings }: Definition): ConvertedValues {
  const { update, shutdown, healthCheck } = settings;
  return {
    maxSurge: update.maxSurge,
    maxUnavailable: update.maxUnavailable,
    minReadySeconds: update.minReadySeconds,
    shutdownDelaySeconds: shutdown.delaySeconds,
    killGraceSeconds: request.killGraceSeconds,
    healthDelaySeconds: healthCheck?.delaySeconds ?? AUTO,
    gracePeriodSeconds: healthCheck?.gracePeriodSeconds ?? AUTO,
  };
}

function withValues(version: Version, values: ConvertedValues): Version {
  const { request, settings } = version;
  const { maxSurge, maxUnavailable, minReadySeconds, killGraceSeconds } = values;
  return {
    ...version,
    request: { ...request, killGraceSeconds },
    settings: {
      ...settings,
      update: { ...settings.update, maxSurge, maxUnavailable, minReadySeconds },
      shutdown: { ...settings.shutdown, delaySeconds: values.shutdownDelaySeconds },
      healthCheck: settings.healthCheck && {
        ...settings.healthCheck,
        delaySeconds: values.healthDelaySeconds,
        gracePeriodSeconds: values.gracePeriodSeconds,
      },
    },
  };
}
