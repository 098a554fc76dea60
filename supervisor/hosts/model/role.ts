/** What a host runs besides its agents. A start decides this once, and it holds until the stop. */
import { type Enrollment, isAgentOnly } from './enrollment.ts';

/**
 * The role does not say whether the host is alone. A standalone host enrolls while it runs, when it
 * issues its first invitation, and is `ownNats` before and after.
 */
export type Role =
  /** Has the cluster's secrets, and runs a nats-server. It may have started the cluster, or joined it. */
  | { readonly kind: 'ownNats' }
  /** Has the cluster's secrets, and uses the NATS server of `--nats`. No other host can join it. */
  | { readonly kind: 'externalNats'; readonly url: string }
  /** Has joined without a coord or master, and so has neither the cluster's secrets nor a nats-server. */
  | { readonly kind: 'agentOnly' };

/** `natsUrl` is the setting `nats`. */
export function chooseRole(enrollment: Enrollment | undefined, natsUrl: string | undefined): Role {
  if (isAgentOnly(enrollment)) return { kind: 'agentOnly' };
  return natsUrl === undefined ? { kind: 'ownNats' } : { kind: 'externalNats', url: natsUrl };
}

/** Returns the host's name if it has joined a cluster that another host started. */
export function getJoinedName(enrollment: Enrollment | undefined): string | undefined {
  return enrollment?.joined && enrollment.name;
}
