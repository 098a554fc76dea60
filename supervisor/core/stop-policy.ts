/**
 * How a local cluster is stopped: the order of its processes, their grace periods, and what happens
 * to running tasks.
 */

/**
 * How long a child may take to exit before it gets SIGKILL. The time that an agent's tasks take comes
 * on top.
 */
export const stopGraceMs = { agent: 15_000, master: 5_000, coord: 5_000, nats: 3_000 } as const;
export type ChildKind = keyof typeof stopGraceMs;

/** The kinds of children in stop order. */
export const childKinds: readonly ChildKind[] = ['agent', 'master', 'coord', 'nats'];

/** With `keepTasks`, tasks keep running and the next agent process adopts them (agent recovery). */
export type TaskStopPolicy = 'keepTasks' | 'requeueTasks';

/** Stops a supervisor and its children but leaves tasks running, for an upgrade. */
export const KEEP_TASKS_SIGNAL = 'SIGQUIT';
