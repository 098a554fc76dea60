/**
 * What a host must have before a task's command can start there
 * (docs/design/scheduling.md#prerequisites-of-a-launch).
 */
import {
  type Checked,
  flag,
  oneOf,
  optional,
  type RecordOf,
  record,
  text,
} from '../core/checks.ts';
import { longText, reasonText } from './message-fields.ts';

/**
 * `directory` is the working directory. `fileSystem` is any other directory, which need not exist,
 * but must be mounted and answer. `sandbox` means that the account reaches its sandbox by path.
 */
export const prerequisiteKind = oneOf([
  'account',
  'directory',
  'fileSystem',
  'sandbox',
  'engine',
] as const);

const subject = { kind: prerequisiteKind, path: optional(longText) };

export const prerequisite = record({
  ...subject,
  /** By default the agent's. */
  account: optional(longText),
  /** See `encodeAccount`. */
  isUid: optional(flag),
  /** The request names it, in `cwd` or `user`, and it need not exist on every host. */
  isWritten: optional(flag),
});
export type Prerequisite = Checked<typeof prerequisite>;

/** Why a host lacks a prerequisite. */
export const obstacle = record({
  ...subject,
  /** Every user may see it, so it has no path of a user. */
  message: reasonText,
  /** The host has answered that there is no such account or directory. Else the host is at fault. */
  isMissing: optional(flag),
  /** The automounter cannot mount the directory. Its server may be away, or not serve this host. */
  isUnmounted: optional(flag),
});
export type Obstacle = Checked<typeof obstacle>;

export const probeResultFields = {
  /**
   * Absent if the directory or its marker file is missing. A shared directory has the same
   * fingerprint on every host until it changes.
   */
  fingerprint: optional(text(128)),
  /** Why the agent cannot probe as that account. */
  error: optional(longText),
  obstacle: optional(obstacle),
};
export type ProbeAnswer = RecordOf<typeof probeResultFields>;
