/** The steps for the records of services. */

import { AUTO } from '#protocol/core/auto.ts';
import { resolveAuto, type WrittenService } from '#protocol/services/auto-values.ts';
import type { ServiceSettings } from '#protocol/services/service-spec.ts';
import { SERVICE_GRACE_SECONDS } from '#protocol/services/stop-policy.ts';

export const VERSION_FORMAT = 2;

/**
 * A version of release 1.0 or 1.1. It has no `format`, a number in place of each `auto`, and its
 * health check in the request.
 */
interface NumericVersion extends WrittenService {
  readonly settings: ServiceSettings & {
    /** The fields that the file sets to their placeholder. */
    readonly explicit?: readonly string[];
    /** Set if the file sets the grace period to its placeholder. */
    readonly killGraceSeconds?: number;
  };
  /** The file omits `maxUnavailable`. */
  readonly mayStopFirst?: boolean;
  /** The file omits `maxSurge`. */
  readonly hasDefaultSurge?: boolean;
  /** Like `explicit`, for the delays. */
  readonly writtenDelays?: readonly string[];
}

export function upgradeVersion({ format, ...stored }: WrittenService & { format?: number }) {
  return format === VERSION_FORMAT ? stored : fromNumericVersion(stored);
}

function fromNumericVersion(record: NumericVersion): WrittenService {
  const { mayStopFirst, hasDefaultSurge, writtenDelays = [], ...rest } = record;
  const { explicit = [], killGraceSeconds, ...settings } = record.settings;
  const { healthCheck, ...request } = record.request;
  const { update, shutdown } = settings;
  const isWritten = (field: string) => explicit.includes(field) || writtenDelays.includes(field);
  const read = <Value>(value: Value, placeholder: number, isKept: boolean) =>
    value === placeholder && !isKept ? AUTO : value;
  const resolve = (omitted: Partial<ServiceSettings>) =>
    resolveAuto({ ...rest, request, settings: { ...settings, ...omitted } });
  const readLimit = (field: 'maxSurge' | 'maxUnavailable', isOmitted = false) =>
    read(
      update[field],
      resolve({ update: { ...update, [field]: AUTO } }).update[field],
      !isOmitted,
    );
  const { delaySeconds } = resolve({ shutdown: { ...shutdown, delaySeconds: AUTO } }).shutdown;
  const omitsGrace = request.killGraceSeconds === 3 && killGraceSeconds === undefined;
  return {
    ...rest,
    request: omitsGrace ? { ...request, killGraceSeconds: SERVICE_GRACE_SECONDS } : request,
    settings: {
      ...settings,
      update: {
        ...update,
        maxSurge: readLimit('maxSurge', hasDefaultSurge),
        maxUnavailable: readLimit('maxUnavailable', mayStopFirst),
        minReadySeconds: read(update.minReadySeconds, 1, isWritten('minReadySeconds')),
      },
      shutdown: {
        ...shutdown,
        delaySeconds: read(shutdown.delaySeconds, delaySeconds, isWritten('shutdownDelaySeconds')),
      },
      healthCheck: healthCheck && {
        ...healthCheck,
        startIntervalSeconds: healthCheck.startIntervalSeconds ?? AUTO,
        delaySeconds: read(healthCheck.delaySeconds, 15, isWritten('healthDelaySeconds')),
        gracePeriodSeconds: read(
          healthCheck.gracePeriodSeconds,
          10,
          isWritten('gracePeriodSeconds'),
        ),
      },
    },
  };
}
