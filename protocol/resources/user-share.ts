/**
 * A user's standing in a role, without its descendants. Among requests of equal priority, the user
 * with the highest sum of `fairShare` and `age` goes first. That sum is at most 1.
 */
export interface UserShare {
  readonly role: string;
  readonly user: string;
  /** The number of users who hold, wait for or have recently used resources in the role. */
  readonly users: number;
  /** The dominant share of the cluster that the user holds now, from 0 to 1. */
  readonly heldShare: number;
  /** The mean of that share over time, weighted by the half-life. */
  readonly pastShare: number;
  /** The decayed usage: the dominant share times the cluster's cpus, integrated over time. */
  readonly usageCpuSeconds: number;
  /** The user's fraction of the held and past shares of all these users. */
  readonly effectiveUsage: number;
  /** `2 ** -(effectiveUsage * users)`, as in Slurm: 1 without usage, 0.5 for an equal share. */
  readonly fairShare: number;
  /** What the user has gained by waiting since their last start. */
  readonly age: number;
}
