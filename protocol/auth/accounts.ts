/** Which accounts an agent can run tasks as. An account is named by its name or its number. */

export interface Account {
  readonly name: string;
  readonly uid: number;
}

export function isRoot(account: string): boolean {
  return account === 'root' || Number(account) === 0;
}

/** `own`: of the agent, where it is known. Only root can become another; `wanted` undefined: any will do. */
export function canRunAs(own: Account | undefined, wanted: string | undefined): boolean {
  if (own === undefined || wanted === undefined) return true;
  return own.uid === 0 || wanted === own.name || wanted === String(own.uid);
}
