/**
 * A supervisor hands over to its successor with execve, so that systemd or a terminal sees one
 * process throughout. Releases exchange this record in both directions: only add optional fields.
 */
import { isRunning } from '../children/orphans.ts';
import type { DataDirectory } from '../config/data-directory.ts';
import type { Settings } from '../config/settings.ts';
import {
  execRelease,
  hasOutdatedLink,
  ownRoot,
  readReleaseLink,
} from '../install/release-links.ts';

export interface Handover {
  readonly orderId: string;
  /** The time in which the successor must have replaced all children. */
  readonly timeoutMs: number;
  /** The directory of the release to return to if the successor fails. */
  readonly fallback?: string | undefined;
  /** Set on that return: why the other release has failed. */
  readonly error?: string;
  /** Those of the running children, whatever the file has by now. */
  readonly settings: Settings;
}

const VARIABLE = 'MESOZOO_HANDOVER';

/** Undefined unless this process has replaced a supervisor. */
export const handover: Handover | undefined =
  JSON.parse(process.env[VARIABLE] ?? 'null') ?? undefined;
delete process.env[VARIABLE];

let fallback = handover?.fallback;
if (fallback !== undefined) {
  // These also cover failures before there is a supervisor, such as an option that no longer exists.
  process.once('exit', (code) => fallBack(`the supervisor exited with code ${code}`));
  // Later than the children's timeout, whose error says more.
  setTimeout(fallBack, 1.5 * handover!.timeoutMs, 'the supervisor did not start in time').unref();
}

export function handOver(root: string, args: readonly string[], record: Handover): never {
  // `up --detach` may still be waiting, on a channel that execve closes.
  if (process.connected) process.send?.({ ready: true }, () => undefined);
  return execRelease(root, args, { ...process.env, [VARIABLE]: JSON.stringify(record) });
}

/** Hands back to the previous release if this one is still on trial. Otherwise it returns. */
export function fallBack(error: string): void {
  if (fallback !== undefined)
    handOver(fallback, process.argv.slice(2), { ...handover!, fallback: undefined, error });
}

export function endTrial(): void {
  fallback = undefined;
}

/** Lets the data directory's release run this command. Returns if that is the running release. */
export function switchToCurrentRelease(data: DataDirectory, args: readonly string[]): void {
  const root = readReleaseLink(data, 'current') ?? ownRoot;
  if (root === ownRoot || handover !== undefined) return;
  // An earlier release keeps the directory for as long as its supervisor runs.
  if (!hasOutdatedLink(data) || isRunning(data)) execRelease(root, args);
}
