/** The limits and bounds that docs/operations/sizing.md states under "Progress under lasting faults". */

/** What a healthy process may suffer, all at once and for good. */
export const healthyLimits = {
  syncMs: 1000,
  /** From one process to another. */
  messageDelayMs: 50,
  /** A process runs for at least as long between two pauses. */
  pauseMs: 200,
} as const;

/** The session timeout of the clients for which the bounds hold. */
export const SESSION_TIMEOUT_MS = 10_000;

/** How long the tasks for which the bounds hold wait for an unreachable agent. */
export const UNREACHABLE_SECONDS = 30;

/** Each bound is `seconds`, plus `syncs` times the longest sync of a healthy disk. */
export const bounds = {
  'the coords elect a leader': { seconds: 10, syncs: 15 },
  'a write is acknowledged': { seconds: 20, syncs: 20 },
  "a dead client's session ends, after its timeout": { seconds: 40, syncs: 20 },
  'a task starts that only healthy agents can run': { seconds: 40, syncs: 50 },
  'any task starts': { seconds: 100, syncs: 50 },
} as const;

export type Goal = keyof typeof bounds;
