/** Whose images a Docker engine runs (docs/design/access.md#images-need-trust). */
import { type Account, isAccount, isRoot } from './accounts.ts';

export interface ImageOwner {
  /** Whether the user has the permission `docker`, as operators do. */
  readonly mayUseDocker: boolean;
  readonly account: string | undefined;
}

/**
 * Every engine counts as root's, whatever it reports. Root and the agent's own account could call it
 * themselves. Without `agentAccount`, returns whether the images may run on every agent.
 */
export function mayRunImage(
  { mayUseDocker, account }: ImageOwner,
  agentAccount?: Account,
): boolean {
  if (mayUseDocker) return true;
  return account !== undefined && (isRoot(account) || isAccount(agentAccount, account));
}

export function formatImageDenial(owner: string): string {
  return `${owner} may not run images; an operator who trusts ${owner} with root on the agents can allow it with "mesozoo grant ${owner} docker"`;
}

export function formatImageRefusal(owner: string): string {
  return `permission denied: ${formatImageDenial(owner)}. No grant is needed for Apptainer (see docs/tasks/apptainer.md) or rootless Podman inside an ordinary task, for --sandbox, or on an agent or cluster that runs as your own account`;
}
