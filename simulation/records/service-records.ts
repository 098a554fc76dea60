/** What the user of a service has asked for. The workload writes these records; checkers read them. */
import type { InstanceCount } from '#protocol/services/service-spec.ts';

/** Variables that identify an instance's release, such as `good-3`, and its configuration value. */
export const serviceEnvironment = { release: 'SIM_RELEASE', value: 'SIM_VALUE' } as const;
/** The configuration file, which is replaced while an instance runs. */
export const CONFIG_FILE = 'settings';

export interface ServiceRecord {
  readonly name: string;
  /** The account that its file names. */
  readonly user: string | undefined;
  /** These four are fixed for a run. A version has either `canary` canaries or none. */
  readonly maxSurge: number | undefined;
  readonly maxUnavailable: number;
  readonly canary: number;
  readonly autoRollback: boolean;
  /** This and the following fields change when a request is acknowledged. */
  state: 'active' | 'stopped' | 'removed';
  count: InstanceCount;
  /** The values of the keys `<name>/env` and `<name>/file`. */
  readonly config: { env?: string; file?: string };
  /** A good release that was applied after the faults had ended, and so must be deployed. */
  finalRelease?: string;
}
