/** The Unix accounts that an agent can run tasks as. An account is identified by name or by uid. */

export interface Account {
  readonly name: string;
  readonly uid: number;
}

export function isRoot(account: string): boolean {
  return account === 'root' || Number(account) === 0;
}

/**
 * Only root can switch accounts. Returns true if the agent's account is unknown or no account is
 * required.
 */
export function canRunAs(agentAccount: Account | undefined, required: string | undefined): boolean {
  if (agentAccount === undefined || required === undefined) return true;
  return agentAccount.uid === 0 || isAccount(agentAccount, required);
}

export function isAccount(account: Account | undefined, nameOrUid: string): boolean {
  return account !== undefined && (nameOrUid === account.name || nameOrUid === String(account.uid));
}
