/** Whose password it is, at a master that leads or not: by the users of the tree, as they were last seen. */
import { LOCAL_USER } from '../../../../protocol/auth/owners.ts';
import type { CoordClient } from '../../../client/contract.ts';
import { followUsers, type Users } from '../../../client/watches/known-users.ts';
import type { Clock } from '../../../ports/actor.ts';
import { loginOf } from '../../../shared/auth/user-logins.ts';
import { passwordSha256 } from '../../../shared/auth/user-password.ts';
import type { HttpLogins } from '../../../shared/http/server.ts';

/** For a master that has only just started. As many wait as the port has connections. */
const FIRST_READ_PATIENCE_MS = 3_000;

export class MasterLogins implements HttpLogins {
  private readonly clock: Clock;
  private readonly digest: string;
  private readonly waiting = new Set<() => void>();
  private users: Users | undefined;
  private following: { stop(): void } | undefined;

  constructor(clock: Clock, digest: string) {
    this.clock = clock;
    this.digest = digest;
  }

  /** For each session again. */
  follow(client: CoordClient): void {
    this.stop();
    this.following = followUsers(client, (users) => {
      this.users = users;
      for (const answer of [...this.waiting]) answer();
    });
  }

  stop(): void {
    this.following?.stop();
  }

  ownerOf(name: string, password: string | undefined, done: (owner?: string) => void): void {
    const judge = () =>
      done(password === undefined ? this.ofPrincipal(name) : this.ofPassword(name, password));
    if (this.users !== undefined || name === LOCAL_USER) judge();
    else this.afterFirstRead(judge);
  }

  isOperator(owner: string): boolean {
    return owner === LOCAL_USER || this.users?.get(owner)?.isOperator === true;
  }

  private afterFirstRead(judge: () => void): void {
    const answer = () => {
      timer.cancel();
      this.waiting.delete(answer);
      judge();
    };
    const timer = this.clock.after(FIRST_READ_PATIENCE_MS, answer);
    this.waiting.add(answer);
  }

  private ofPassword(name: string, password: string): string | undefined {
    const login = loginOf(this.digest, this.users ?? new Map(), name);
    // By the hashes: how long the comparison takes tells nothing.
    return login && passwordSha256(login.password) === passwordSha256(password) ? name : undefined;
  }

  private ofPrincipal(name: string): string | undefined {
    // He may be a user: the leader knows.
    if (this.users === undefined) return name;
    const record = this.users.get(name);
    if (record === undefined) return LOCAL_USER;
    return record.isRemoved ? undefined : name;
  }
}
