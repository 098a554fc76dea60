/**
 * Recognizes the cluster's own credentials among those of the scheme `digest`: the system secret,
 * and a user's mesozoo name and password. Any other `user:password` is one that a client has made
 * up. It matches ACLs, but proves nothing about who the client is.
 */
import type { ZnodeState } from '#actors/coord/znodes/model/contract.ts';
import { filterGrants, parseGrants } from '#actors/shared/auth/grants.ts';
import type { Holder } from '#actors/shared/auth/shared-limit.ts';
import { deriveLogins, hasPassword } from '#actors/shared/auth/user-logins.ts';
import { passwordSha256 } from '#actors/shared/auth/user-password.ts';
import type { SecretSource } from '#protocol/auth/keyring.ts';
import { getClaimedOwner } from '#protocol/auth/logins.ts';
import { LOCAL_USER, USER_NAME } from '#protocol/auth/owners.ts';
import { type UserRecord, userRecord } from '#protocol/auth/user-api.ts';
import type { Identity } from '#protocol/znodes/operations.ts';
import { treePaths } from '#protocol/znodes/paths.ts';
import {
  type Auth,
  findSystemIdentity,
  operatorIdentity,
  superIdentity,
  systemIdentity,
  toIdentities,
} from './identities.ts';

export interface Login extends Holder {
  /** The identity that bypasses ACLs, for the system and for operators. */
  readonly privilege?: Identity;
}

/** A login, with the `user:password` that has proved it. */
export interface Proof {
  readonly secret: string;
  readonly login: Login;
}

interface Caller {
  readonly identities: readonly Identity[];
  readonly proof?: Proof;
}

const SYSTEM_LOGIN: Login = { name: 'the cluster', allowance: 'all', privilege: systemIdentity };

export class Logins {
  private readonly state: () => ZnodeState;
  private readonly systemDigest: SecretSource;
  /** Each request of a logged-in client is checked, and must not cost a hash and a parse. */
  private readonly bySecret = new Map<string, Login>();
  private readonly byName = new Map<string, Login>();

  constructor(state: () => ZnodeState, systemDigest: SecretSource) {
    this.state = state;
    this.systemDigest = systemDigest;
  }

  /** Called several times a second, so that a removed user or a revoked grant takes effect. */
  clearCache(): void {
    this.bySecret.clear();
    this.byName.clear();
  }

  /** Returns the login that `user:password` proves, if any. */
  find(secret: string): Login | undefined {
    const login = this.bySecret.get(secret) ?? this.findSystem(secret) ?? this.verifyUser(secret);
    if (login !== undefined) this.bySecret.set(secret, login);
    return login;
  }

  /**
   * Returns the identities of a NATS request or session, and the login among its credentials.
   * Throws AUTH_FAILED.
   */
  identify(auth: Auth | undefined): Caller {
    const identities = toIdentities(auth, this.systemDigest);
    for (const { auth: secret } of auth ?? []) {
      const login = this.find(secret);
      if (login === undefined) continue;
      const { privilege } = login;
      return {
        identities: privilege ? [privilege, ...identities] : identities,
        proof: { secret, login },
      };
    }
    return { identities };
  }

  /** Whether a secret that has proved a login no longer does, or now gives another privilege. */
  isRevoked({ secret, login }: Proof): boolean {
    const current = this.find(secret);
    return current === undefined || current.privilege !== login.privilege;
  }

  /** Returns a user's rights, without any proof. Undefined for an unknown or removed user. */
  findUser(name: string): Login | undefined {
    if (name === LOCAL_USER) return { name, allowance: 'all', privilege: operatorIdentity };
    const login = this.byName.get(name) ?? this.readLogin(name);
    if (login !== undefined) this.byName.set(name, login);
    return login;
  }

  /**
   * A cluster can be started with a new secret on old data, for example after `secrets.json` was
   * lost. The masters could not decrypt those data, and stop because the ACLs keep them out. So
   * only the secret that wrote the tree bypasses ACLs.
   */
  private findSystem(secret: string): Login | undefined {
    const identity = findSystemIdentity(secret, this.systemDigest);
    if (identity === undefined) return undefined;
    const state = this.state();
    // A new cluster has no system znodes yet, so no other secret has written the tree.
    if (state.exists(treePaths.root) === undefined) return SYSTEM_LOGIN;
    const { acl } = state.acl(treePaths.root, [superIdentity]);
    return acl.some(({ id }) => id === identity.id) ? SYSTEM_LOGIN : undefined;
  }

  private verifyUser(secret: string): Login | undefined {
    const [user = '', password = ''] = secret.split(':');
    const name = getClaimedOwner({ user, password });
    if (name === undefined) return undefined;
    const record = this.readUser(name);
    const logins = deriveLogins(this.systemDigest, new Map(record && [[name, record]]), name);
    return hasPassword(logins, passwordSha256(password)) ? this.findUser(name) : undefined;
  }

  private readLogin(name: string): Login | undefined {
    const record = this.readUser(name);
    if (record === undefined || record.isRemoved) return undefined;
    if (record.isOperator) return { name, allowance: 'all', privilege: operatorIdentity };
    const all = readRecord(this.state(), treePaths.grants, parseGrants) ?? [];
    const grants = filterGrants(all, name, record.groups);
    const mayExceed = grants.some(({ right }) => right === 'exceed-share');
    return { name, allowance: mayExceed ? 'unreserved' : 'share' };
  }

  private readUser(name: string): UserRecord | undefined {
    if (!USER_NAME.test(name)) return undefined;
    return readRecord(this.state(), `${treePaths.users}/${name}`, userRecord.parse);
  }
}

/** Reads a system znode that holds JSON. Returns undefined if it is missing or invalid. */
export function readRecord<Value>(
  state: ZnodeState,
  path: string,
  parse: (stored: unknown) => Value,
): Value | undefined {
  if (state.exists(path) === undefined) return undefined;
  const { data } = state.view(path, [superIdentity]);
  try {
    return parse(JSON.parse(new TextDecoder().decode(data)));
  } catch {
    // A coord must keep serving after a wrong write by hand, so that it can be corrected.
    return undefined;
  }
}
