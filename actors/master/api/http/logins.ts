/**
 * Authenticates HTTP clients on any master, leader or standby, against a watched copy of the user
 * znodes.
 */

import type { CoordClient } from '#actors/client/contract.ts';
import { followUsers, type Users } from '#actors/client/watches/known-users.ts';
import type { Clock } from '#actors/ports/actor.ts';
import type { RemovedNames } from '#actors/shared/auth/removed-names.ts';
import { deriveLogins, hasPassword } from '#actors/shared/auth/user-logins.ts';
import { passwordSha256 } from '#actors/shared/auth/user-password.ts';
import type { HttpLogins } from '#actors/shared/http/server.ts';
import type { SecretSource } from '#protocol/auth/keyring.ts';
import { LOCAL_USER } from '#protocol/auth/owners.ts';

/**
 * How long a login waits for the first read of the users after startup. The connection limit bounds
 * the number of waiters.
 */
const FIRST_READ_TIMEOUT_MS = 3_000;

export class MasterAuthenticator implements HttpLogins {
  private readonly clock: Clock;
  private readonly digest: SecretSource;
  private readonly waiting = new Set<() => void>();
  private users: Users | undefined;
  private expired: RemovedNames | undefined;
  private watch: { stop(): void } | undefined;

  constructor(clock: Clock, digest: SecretSource) {
    this.clock = clock;
    this.digest = digest;
  }

  /** Called for each new coord session. */
  follow(client: CoordClient): void {
    this.stop();
    this.watch = followUsers(client, (users, expired) => {
      this.expired = expired;
      this.users = users;
      for (const answer of [...this.waiting]) answer();
    });
  }

  stop(): void {
    this.watch?.stop();
  }

  authenticate(name: string, password: string | undefined, done: (owner?: string) => void): void {
    const verify = () =>
      done(
        password === undefined ? this.resolvePrincipal(name) : this.verifyPassword(name, password),
      );
    if (this.users !== undefined || name === LOCAL_USER) verify();
    else this.afterFirstRead(verify);
  }

  isOperator(owner: string): boolean {
    return owner === LOCAL_USER || this.users?.get(owner)?.isOperator === true;
  }

  private afterFirstRead(verify: () => void): void {
    const answer = () => {
      timer.cancel();
      this.waiting.delete(answer);
      verify();
    };
    const timer = this.clock.after(FIRST_READ_TIMEOUT_MS, answer);
    this.waiting.add(answer);
  }

  private verifyPassword(name: string, password: string): string | undefined {
    const logins = deriveLogins(this.digest, this.users ?? new Map(), name);
    return hasPassword(logins, passwordSha256(password)) ? name : undefined;
  }

  private resolvePrincipal(name: string): string | undefined {
    // The principal may be a user; the leader will check.
    if (this.users === undefined) return name;
    const record = this.users.get(name);
    if (record === undefined)
      return name !== LOCAL_USER && this.expired!.has(name) ? undefined : LOCAL_USER;
    return record.isRemoved ? undefined : name;
  }
}
