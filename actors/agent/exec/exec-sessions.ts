/**
 * Re-authorizes open exec sessions: attached clients, shells and streams. Each was authorized when
 * it started, so the agent queries the leader every second and revokes the sessions whose user has
 * lost the permission. Sessions stay open while no leader responds.
 */

import { CUT_SUSPECTED_MS } from '#protocol/agents/attachment.ts';
import { LOCAL_USER } from '#protocol/auth/owners.ts';
import type { AgentLoginReply, SessionUser } from '#protocol/auth/user-api.ts';
import { pack } from '#protocol/core/codec.ts';
import type { AttemptId } from '#protocol/core/ids.ts';
import { createSubjects } from '#protocol/nats/subjects.ts';
import { RequestMultiplexer } from '../../client/request-multiplexer.ts';
import type { Ports, Timer } from '../../ports/actor.ts';
import { hasGrant } from '../../shared/auth/caller.ts';

interface ExecSession {
  readonly user: SessionUser;
  readonly revoke: (reason: string) => void;
}

type ExecSessionsDeps = Pick<Ports, 'clock' | 'random' | 'transport' | 'log'> & {
  readonly cluster: string;
};

const REAUTHORIZE_INTERVAL_MS = 1_000;
/** The timeout of a login query to the leader. */
export const LOGIN_QUERY_TIMEOUT_MS = 2_000;

export type AdmittedUser = Omit<SessionUser, 'asOperator'>;

/** Describes a user who was admitted to an attempt of `owner`. Both default to `local`. */
export function toSessionUser(
  admitted: AdmittedUser = { name: LOCAL_USER },
  owner = LOCAL_USER,
): SessionUser {
  const { name, credentialVersion } = admitted;
  return { name, credentialVersion, asOperator: name !== owner };
}

export class ExecSessions {
  private readonly deps: ExecSessionsDeps;
  private readonly open = new Set<ExecSession>();
  private requests: RequestMultiplexer | undefined;
  private timer: Timer | undefined;
  private pingedAtMs = Number.NEGATIVE_INFINITY;
  private partitioned: readonly AttemptId[] = [];

  constructor(deps: ExecSessionsDeps) {
    this.deps = deps;
  }

  /**
   * Registers a session. `revoke` is called at most once, asynchronously. The returned function
   * ends the session, and is idempotent.
   */
  begin(user: SessionUser, revoke: ExecSession['revoke']): () => void {
    const session = { user, revoke };
    // `local` is the cluster's built-in user, which cannot be removed or lose a permission.
    if (user.name !== LOCAL_USER) this.open.add(session);
    this.scheduleReauthorization();
    return () => void this.open.delete(session);
  }

  onPing(partitioned: readonly AttemptId[] = []): void {
    this.pingedAtMs = this.deps.clock.monotonicMs();
    this.partitioned = partitioned;
  }

  /** Whether this agent, or that of another rank of the attempt, has no contact with the master. */
  isPartitioned(attemptId: AttemptId): boolean {
    const silentMs = this.deps.clock.monotonicMs() - this.pingedAtMs;
    return silentMs > CUT_SUSPECTED_MS || this.partitioned.includes(attemptId);
  }

  stop(): void {
    this.timer?.cancel();
    this.requests?.close();
  }

  private scheduleReauthorization(): void {
    if (this.timer !== undefined || this.open.size === 0) return;
    this.timer = this.deps.clock.after(REAUTHORIZE_INTERVAL_MS, () => {
      this.timer = undefined;
      const byName = Map.groupBy(this.open, ({ user }) => user.name);
      for (const [name, sessions] of byName) this.reauthorize(name, sessions);
      this.scheduleReauthorization();
    });
  }

  /**
   * Applies the reply only to `sessions`, because it may be older than a session that starts
   * meanwhile.
   */
  private reauthorize(name: string, sessions: readonly ExecSession[]): void {
    const subject = createSubjects(this.deps.cluster).agentRequest('login');
    this.requests ??= new RequestMultiplexer(this.deps);
    this.requests.request(subject, pack({ name }), LOGIN_QUERY_TIMEOUT_MS, (outcome) => {
      if (outcome.kind !== 'reply') return;
      for (const session of sessions) {
        const reason = findRevocationReason(session.user, outcome.value as AgentLoginReply);
        if (reason === undefined || !this.open.delete(session)) continue;
        this.deps.log.info('exec session revoked', { reason });
        session.revoke(reason);
      }
    });
  }
}

/** Returns why the user has lost access, or undefined if the leader's reply still allows it. */
export function findRevocationReason(user: SessionUser, now: AgentLoginReply): string | undefined {
  const { name, asOperator, managedRole, credentialVersion = now.credentialVersion } = user;
  if (now.owner === undefined) return `${name} was removed`;
  if (credentialVersion !== now.credentialVersion) return `the password of ${name} has changed`;
  if (managedRole !== undefined && !hasGrant(now.grants ?? [], 'manage', managedRole))
    return `${name} may no longer manage the role "${managedRole}"`;
  if (!asOperator || now.owner === LOCAL_USER || hasGrant(now.grants ?? [], 'operate'))
    return undefined;
  return `${name} is no longer an operator`;
}
