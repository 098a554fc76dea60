/**
 * What `auto` means in a service's settings (docs/design/services.md#automatic-values). A version
 * stores what its file says, and only `resolveAuto` turns that into behaviour.
 *
 * `maxSurge` is how many instances may run beyond the count during an update, and `maxUnavailable`
 * how many may be missing. Without surge, an old instance stops before its successor starts.
 */

import { AUTO, type OrAuto } from '../core/auto.ts';
import { countPorts } from '../tasks/spec/container-request.ts';
import { CHECK_DELAY_SECONDS, CHECK_GRACE_SECONDS } from '../tasks/spec/health.ts';
import type { TaskRequest } from '../tasks/task-request.ts';
import type { ServiceSettings } from './service-spec.ts';
import type { ContainerUser } from './spec/container-user.ts';
import { getReadinessCheck } from './spec/image-health-check.ts';
import { findOverlapField, hasVolumes } from './spec/image-volumes.ts';
import type { ResolvedImage } from './spec/images.ts';
import { keepsContainer } from './spec/kept-container.ts';

const MIN_READY_SECONDS = 1;
/** Nothing but its survival shows that a program without a check has started. */
const UNCHECKED_MIN_READY_SECONDS = 10;
/** Shorter than an update of three instances takes anyway. */
const CHECKED_TRIAL_SECONDS = 5;
const START_INTERVAL_SECONDS = 1;
const SHUTDOWN_DELAY_SECONDS = 1;
/** Traefik applies the changes of a provider at most every two seconds. */
const TRAEFIK_DELAY_SECONDS = 3;

export interface WrittenService {
  readonly request: TaskRequest;
  readonly settings: ServiceSettings;
  readonly writesNoCheck?: true;
  readonly containerUser?: ContainerUser;
  readonly image?: ResolvedImage;
}

type Resolved<Fields> = { readonly [Name in keyof Fields]: Exclude<Fields[Name], typeof AUTO> };

export interface ResolvedSettings {
  readonly update: Resolved<ServiceSettings['update']>;
  readonly shutdown: Resolved<ServiceSettings['shutdown']>;
  readonly healthCheck: TaskRequest['healthCheck'];
  /** How long one instance of a new version must stay ready before its deployment can succeed. */
  readonly trialSeconds: number;
  /** Old instances that are slow to stop do not count toward `maxSurge`. */
  readonly mayOverlapDrains: boolean;
  /** An old instance may stop beyond `maxUnavailable` if its successor has no other room. */
  readonly mayStopFirst: boolean;
  /** Replaces `shutdown.delaySeconds` while clients have no other instance to turn to. */
  readonly outageDelaySeconds: number;
}

export function resolveAuto(service: WrittenService): ResolvedSettings {
  const { request, settings } = service;
  const { update, shutdown, healthCheck, traefik } = settings;
  const maxSurge = resolve(update.maxSurge, stopsFirstByDefault(service) ? 0 : 1);
  const isChecked = getReadinessCheck(service) !== undefined;
  const fullTrialSeconds = isChecked ? CHECKED_TRIAL_SECONDS : UNCHECKED_MIN_READY_SECONDS;
  // Half of a short deadline is left for the start.
  const trialSeconds = resolve(
    update.minReadySeconds,
    Math.max(MIN_READY_SECONDS, Math.min(fullTrialSeconds, update.deadlineSeconds / 2)),
  );
  const routerDelaySeconds = traefik ? TRAEFIK_DELAY_SECONDS : 0;
  const clientDelaySeconds = countPorts(request) > 0 ? SHUTDOWN_DELAY_SECONDS : 0;
  // An `auto` grace period is long, so checks begin at once and repeat often, to end it early.
  const checksEarly = healthCheck?.gracePeriodSeconds === AUTO;
  return {
    update: {
      ...update,
      maxSurge,
      maxUnavailable: resolve(update.maxUnavailable, maxSurge === 0 ? 1 : 0),
      minReadySeconds: resolve(
        update.minReadySeconds,
        isChecked ? MIN_READY_SECONDS : trialSeconds,
      ),
    },
    shutdown: {
      ...shutdown,
      delaySeconds: resolve(
        shutdown.delaySeconds,
        Math.max(routerDelaySeconds, clientDelaySeconds),
      ),
    },
    healthCheck: healthCheck && {
      ...healthCheck,
      gracePeriodSeconds: resolve(
        healthCheck.gracePeriodSeconds,
        Math.max(CHECK_GRACE_SECONDS, update.deadlineSeconds),
      ),
      delaySeconds: resolve(healthCheck.delaySeconds, checksEarly ? 0 : CHECK_DELAY_SECONDS),
      startIntervalSeconds: resolve(
        healthCheck.startIntervalSeconds,
        checksEarly ? START_INTERVAL_SECONDS : undefined,
      ),
    },
    trialSeconds,
    mayOverlapDrains: update.maxSurge === AUTO && maxSurge > 0,
    mayStopFirst: update.maxUnavailable === AUTO,
    outageDelaySeconds: resolve(shutdown.delaySeconds, routerDelaySeconds),
  };
}

/** Returns the readiness check as a service file has it. A task's request omits what is `auto`. */
export function toWrittenReadiness({ readinessCheck: check }: TaskRequest) {
  return check && { ...check, consecutiveFailures: check.consecutiveFailures ?? AUTO };
}

/** Returns the paths of the fields that are `auto`, such as `update.maxSurge`. */
export function listAutoFields({ request, settings }: WrittenService): string[] {
  const { update, shutdown, healthCheck } = settings;
  const sections = { update, shutdown, healthCheck, readinessCheck: toWrittenReadiness(request) };
  return Object.entries(sections).flatMap(([section, fields = {}]) =>
    Object.entries(fields)
      // A check's `command` is free text, and may happen to be the word `auto`.
      .filter(([name, value]) => value === AUTO && name !== 'command')
      .map(([name]) => `${section}.${name}`),
  );
}

function resolve<Value>(written: OrAuto, automatic: Value): number | Value {
  return written === AUTO ? automatic : written;
}

/**
 * Whether two versions must not run at once: they would share a volume, a container or a fixed
 * address, or the service is a singleton.
 */
function stopsFirstByDefault(service: WrittenService): boolean {
  const { request, settings } = service;
  if (hasVolumes(service) || settings.singleton || settings.networks) return true;
  // A program that may end, and has no port, may be a migration, which must not run beside the next.
  const mayBeJob = settings.restart !== undefined && countPorts(request) === 0;
  return (
    (mayBeJob || keepsContainer(request.container)) && findOverlapField(settings) === undefined
  );
}
