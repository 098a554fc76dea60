/** Turns the `HEALTHCHECK` of a version's image into its readiness check. */
import type { TaskRequest } from '../../tasks/task-request.ts';
import { formatParts, OPENING } from '../interpolation/syntax.ts';
import type { ContainerUser } from './container-user.ts';
import type { ResolvedImage } from './images.ts';
import type { LifecycleSettings } from './lifecycle.ts';
import { isWorker, WORKER_READINESS } from './worker-command.ts';

/** Docker's defaults. */
const INTERVAL_SECONDS = 30;
const TIMEOUT_SECONDS = 30;
const RETRIES = 3;
/** Docker waits longer, but each step of a rollout waits for the first success. */
const START_INTERVAL_SECONDS = 1;
/** The range of a task's check. */
const SECONDS_MIN = 0.1;
const SECONDS_MAX = 86_400;
const RETRIES_MAX = 1_000_000;

/** The parts of a version that decide its readiness check. */
interface CheckedService {
  readonly request: TaskRequest;
  readonly settings: LifecycleSettings & { readonly interpolation?: object };
  readonly writesNoCheck?: true;
  readonly containerUser?: ContainerUser;
  readonly image?: ResolvedImage;
}

interface ImageHealthCheck {
  readonly readinessCheck: NonNullable<TaskRequest['readinessCheck']>;
  readonly startPeriodSeconds: number;
}

export function getReadinessCheck(service: CheckedService): TaskRequest['readinessCheck'] {
  if (isWorker(service.request)) return WORKER_READINESS;
  return findImageHealthCheck(service)?.readinessCheck ?? service.request.readinessCheck;
}

/** As in Docker, each value is that of the file, or else that of the image, or else the default. */
export function findImageHealthCheck(service: CheckedService): ImageHealthCheck | undefined {
  // A stored version without `containerUser` gets the check only if its file asks for it.
  const isEnabled = service.settings.imageHealthCheck ?? service.containerUser !== undefined;
  const probe = isEnabled && service.writesNoCheck && findProbe(service);
  if (!probe) return undefined;
  const written = service.settings.imageHealthCheck || {};
  const declared = service.image?.declarations.healthCheck;
  const {
    intervalSeconds = toSeconds(declared?.intervalMs) ?? INTERVAL_SECONDS,
    startIntervalSeconds = toSeconds(declared?.startIntervalMs) ?? START_INTERVAL_SECONDS,
    timeoutSeconds = toSeconds(declared?.timeoutMs) ?? TIMEOUT_SECONDS,
    startPeriodSeconds = toSeconds(declared?.startPeriodMs) ?? 0,
    consecutiveFailures = Math.min(declared?.retries || RETRIES, RETRIES_MAX),
  } = written;
  const timing = { delaySeconds: 0, intervalSeconds, startIntervalSeconds, timeoutSeconds };
  return { readinessCheck: { ...probe, ...timing, consecutiveFailures }, startPeriodSeconds };
}

function findProbe({ settings, image }: CheckedService) {
  const { command, argv } = settings.imageHealthCheck || {};
  const { shell = ['/bin/sh', '-c'], healthCheck } = image?.declarations ?? {};
  const toLiteral = (word: string) => (settings.interpolation ? formatParts([word]) : word);
  if (argv !== undefined) return { argv };
  // The agent could not quote a reference for an unknown shell.
  if (settings.interpolation && command?.includes(OPENING)) return { command };
  if (command !== undefined) return { argv: [...shell.map(toLiteral), command] };
  const [kind, ...words] = healthCheck?.test ?? [];
  if (!words[0] || (kind !== 'CMD' && kind !== 'CMD-SHELL')) return undefined;
  return { argv: (kind === 'CMD' ? words : [...shell, ...words]).map(toLiteral) };
}

/** In an image, zero means the default. */
function toSeconds(durationMs: number | undefined): number | undefined {
  return durationMs ? Math.min(SECONDS_MAX, Math.max(SECONDS_MIN, durationMs / 1000)) : undefined;
}
