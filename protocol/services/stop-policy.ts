/** How an instance of a service is stopped. Masters and agents share these rules (decision 88). */

export const SERVICE_GRACE_SECONDS = 30;
/** Release 1.0 stored this grace period in every version whose file had none. */
const OLD_DEFAULT_SECONDS = 3;

interface Grace {
  readonly killGraceSeconds: number;
}

/** Returns the setting that tells a requested grace period of 3 s from the default of release 1.0. */
export function markGrace({ killGraceSeconds }: Grace): Partial<Grace> {
  return killGraceSeconds === OLD_DEFAULT_SECONDS ? { killGraceSeconds } : {};
}

/** Returns the grace period of a stored version. One with the old default gets the new one. */
export function getGraceSeconds(version: { request: Grace; settings: Partial<Grace> }): number {
  const { killGraceSeconds } = version.request;
  if (killGraceSeconds !== OLD_DEFAULT_SECONDS) return killGraceSeconds;
  return version.settings.killGraceSeconds ?? SERVICE_GRACE_SECONDS;
}

/** Makes both defaults hash alike, so that an unchanged file restarts nothing after the upgrade. */
export function withOldDefaultGrace<Request extends Grace>(request: Request): Request {
  return request.killGraceSeconds === SERVICE_GRACE_SECONDS
    ? { ...request, killGraceSeconds: OLD_DEFAULT_SECONDS }
    : request;
}

const FORCED_KILL = /killed after its grace period of ([\d.]+) s/;

/** The words by which a terminal status says that an instance needed SIGKILL. */
export function formatForcedKill(graceSeconds: number): string {
  return `killed after its grace period of ${graceSeconds} s`;
}

/** Returns the grace period that `formatForcedKill` has put into a message, if any. */
export function parseForcedKill(message = ''): number | undefined {
  const seconds = FORCED_KILL.exec(message)?.[1];
  return seconds === undefined ? undefined : Number(seconds);
}
