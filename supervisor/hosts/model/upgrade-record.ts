/**
 * The part of the host registry through which a command directs the supervisors
 * (docs/design/hosts.md#upgrades). The command writes an order, and each host that it names writes
 * a report. Two releases share these records during an upgrade, so a change must be compatible in
 * both directions.
 */
import { z } from 'zod';

export const ERROR_LENGTH_MAX = 600;

export const releaseSchema = z.object({
  version: z.string(),
  /** The SHA-256 digest of the package. */
  digest: z.string().regex(/^[0-9a-f]{64}$/),
});
export type Release = z.infer<typeof releaseSchema>;

const actionSchema = z.discriminatedUnion('type', [
  z.object({ type: z.literal('report') }),
  /** Leaves `release`. With `isForced`, the host does not return to it after a failure. */
  z.object({
    type: z.literal('rollback'),
    release: releaseSchema,
    isForced: z.boolean().optional(),
  }),
  z.object({ type: z.enum(['stage', 'upgrade']), release: releaseSchema }),
  /** An upgrade by hand has no package. */
  z.object({ type: z.literal('finalize'), release: releaseSchema.partial({ digest: true }) }),
]);
export type Action = z.infer<typeof actionSchema>;

const orderSchema = z.object({
  id: z.string(),
  /** As `getHostKey` returns them. */
  hosts: z.array(z.string()),
  action: actionSchema,
  timeoutMs: z.number(),
});
export type Order = z.infer<typeof orderSchema>;

/** An untrusted host writes this text, and a terminal shows it. */
const printable = z.string().overwrite((text) => text.replace(/\p{C}/gu, ' '));

export const outcomeSchema = z.object({
  /** The last order that the host has carried out, or failed to. */
  orderId: z.string().max(64).optional(),
  error: printable.max(ERROR_LENGTH_MAX).optional(),
});
export type Outcome = z.infer<typeof outcomeSchema>;

/** The version of a host whose processes belong to two releases. */
export const MIXED = 'mixed';

export const reportSchema = outcomeSchema.extend({
  version: printable.max(64),
  /** Whether the leading coord or master runs on the host. */
  hasLeader: z.boolean(),
});
export type Report = z.infer<typeof reportSchema>;

export const upgradeSchema = z.object({
  /** The state of machines/supervisor/upgrade.ts. */
  state: z.enum(['idle', 'upgrading', 'upgraded', 'rollingBack', 'finalizing']).default('idle'),
  /** Absent while idle. */
  target: releaseSchema.optional(),
  /** The last finalized version. Every host refuses older releases, so its formats may be written. */
  clusterVersion: z.string().optional(),
  /** The id of the only command that may write orders. */
  owner: z.string().optional(),
  order: orderSchema.optional(),
  reports: z.record(z.string(), reportSchema).default({}),
});
export type UpgradeRecord = z.infer<typeof upgradeSchema>;

/** The first host has a fixed key, because it has no id until it invites another. */
export function getHostKey(host: { id: string; joined?: object | undefined } | undefined): string {
  return host?.joined === undefined ? 'first' : host.id;
}

export function findOrder(upgrade: UpgradeRecord | undefined, hostKey: string): Order | undefined {
  return upgrade?.order?.hosts.includes(hostKey) ? upgrade.order : undefined;
}

/** Returns '' if the host has no order, and undefined if the cluster has never had an upgrade. */
export function getOrderId(upgrade: UpgradeRecord | undefined, hostKey: string) {
  return upgrade && (findOrder(upgrade, hostKey)?.id ?? '');
}

/** Describes the state and the next step, for messages. */
export function describeUpgrade({ state, target }: UpgradeRecord): string {
  const upgrade = `the upgrade to ${target?.version}`;
  return {
    idle: 'no upgrade is in progress',
    upgrading: `${upgrade} is not complete: repeat it with the same package, or run "mesozoo upgrade rollback"`,
    upgraded: `${upgrade} is not finalized: run "mesozoo upgrade finalize" or "mesozoo upgrade rollback"`,
    rollingBack: `${upgrade} is partly rolled back: repeat "mesozoo upgrade rollback"`,
    finalizing: `${upgrade} is partly finalized: repeat "mesozoo upgrade finalize"`,
  }[state];
}
