/**
 * Authenticates HTTP requests and fetches the caller's permissions. Each request queries the
 * leading master, because an agent on a joined host cannot read the znodes. If no leader responds,
 * the last reply is used for up to a minute.
 */

import { LOCAL_USER } from '#protocol/auth/owners.ts';
import type { AgentLoginReply } from '#protocol/auth/user-api.ts';
import { pack } from '#protocol/core/codec.ts';
import { limits } from '#protocol/core/limits.ts';
import { createSubjects } from '#protocol/nats/subjects.ts';
import { RequestMultiplexer } from '../../client/request-multiplexer.ts';
import type { Ports } from '../../ports/actor.ts';
import { hasGrant } from '../../shared/auth/caller.ts';
import { passwordSha256 } from '../../shared/auth/user-password.ts';
import { BoundedMap } from '../../shared/bounded-map.ts';
import type { RoutedRequest } from '../../shared/http/routes.ts';
import type { HttpLogins } from '../../shared/http/server.ts';
import { LOGIN_QUERY_TIMEOUT_MS } from '../exec/exec-sessions.ts';
import type { AgentDeps, HttpCaller } from './context/context.ts';

const REMEMBERED_MS = 60_000;

export class AgentAuthenticator implements HttpLogins {
  private readonly ports: Ports;
  private readonly registration: AgentDeps['registration'];
  private readonly subject: string;
  private requests: RequestMultiplexer | undefined;
  /** Keyed by password hash and user name. */
  private readonly known = new BoundedMap<string, AgentLoginReply & { readonly untilMs: number }>(
    limits.users,
  );
  /** The login of the request that is being handled. */
  private current: AgentLoginReply = {};

  constructor({ ports, options, registration }: AgentDeps) {
    this.registration = registration;
    this.ports = ports;
    this.subject = createSubjects(options.cluster).agentRequest('login');
  }

  authenticate(name: string, password: string | undefined, done: (owner?: string) => void): void {
    if (password === undefined && this.registration.hasUsers === false) {
      done(LOCAL_USER);
      return;
    }
    const proof = password === undefined ? undefined : passwordSha256(password);
    const key = `${proof} ${name}`;
    this.requests ??= new RequestMultiplexer(this.ports);
    this.requests.request(
      this.subject,
      pack({ name, passwordSha256: proof }),
      LOGIN_QUERY_TIMEOUT_MS,
      (outcome) => {
        const nowMs = this.ports.clock.monotonicMs();
        if (outcome.kind === 'reply') this.remember(key, outcome.value as AgentLoginReply, nowMs);
        const found = this.known.get(key);
        // A principal of the credentials file is already authenticated. Without a leader it is
        // admitted with no grants.
        const unsure = password === undefined && outcome.kind !== 'reply' ? { owner: name } : {};
        const login: AgentLoginReply =
          found !== undefined && found.untilMs > nowMs ? found : unsure;
        this.current = login;
        done(login.owner);
        this.current = {};
      },
    );
  }

  /** Valid only during the synchronous call of the route's handler. */
  getCaller({ owner, connection }: RoutedRequest): HttpCaller {
    const { grants = [], credentialVersion } = this.current;
    return {
      name: owner,
      credentialVersion,
      from: `HTTP ${connection?.peerAddress ?? 'unknown'}`,
      may: (right, role) => owner === LOCAL_USER || hasGrant(grants, right, role),
    };
  }

  close(): void {
    this.requests?.close();
  }

  private remember(key: string, login: AgentLoginReply, nowMs: number): void {
    this.known.delete(key);
    if (login.owner === undefined) return;
    this.known.set(key, { ...login, untilMs: nowMs + REMEMBERED_MS });
  }
}
