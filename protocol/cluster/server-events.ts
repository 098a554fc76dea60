/**
 * What has happened to the servers: `mz.server.events`. Each coord, master and supervisor records
 * only what it knows itself, and replies without a leader or a quorum.
 */
import {
  type Checked,
  check,
  flag,
  list,
  numberIn,
  oneOf,
  optional,
  record,
  text,
} from '../core/checks.ts';

/** The upper limit is the last time that a Date can hold. */
const milliseconds = numberIn(0, 8.64e15);
const name = text(256);

export const isServerEvent = record({
  kind: oneOf([
    // Recorded by a coord or master about itself.
    'started',
    'disconnected',
    // By a supervisor about its child.
    'exited',
    // By a coord: it has won an election, or knows no leader, or leads and misses another coord.
    'elected',
    'paused',
    'silent',
    // By a master: it has begun, or has ceased, to serve as the leader.
    'serving',
    'resigned',
  ] as const),
  atMs: milliseconds,
  /** See `formatServerName`. */
  server: name,
  /** Of an exit, such as `SIGKILL`. */
  cause: optional(text(1_000)),
  /** A period has neither of these two if its recorder exited before its end. */
  lastedMs: optional(milliseconds),
  isOngoing: optional(flag),
  /** The session id of the statechart that the event has changed, and its state afterwards. */
  chart: optional(record({ actor: name, state: name })),
});
export type ServerEvent = Checked<typeof isServerEvent>;

export const isServerReport = record({
  kind: oneOf(['coord', 'master', 'supervisor'] as const),
  server: name,
  /** `coord-1`, or a master's id. */
  process: name,
  /** Of a master's statechart. */
  state: optional(name),
  /** A supervisor's coords and masters. */
  children: optional(
    list(
      record({
        kind: oneOf(['coord', 'master'] as const),
        server: name,
        process: name,
        runs: flag,
      }),
    ),
  ),
  /** Oldest first. The reader drops those that it does not know, such as a later release's. */
  events: check<readonly ServerEvent[]>(Array.isArray),
});
export type ServerReport = Checked<typeof isServerReport>;
