/**
 * Whose password it is, and what he may: the leader is asked for each request, since the agent of a joined machine cannot
 * read the tree. While none answers, its last word holds for a while.
 */

import { LOCAL_USER } from '../../../protocol/auth/owners.ts';
import type { AgentLoginReply } from '../../../protocol/auth/user-api.ts';
import { pack } from '../../../protocol/core/codec.ts';
import { limits } from '../../../protocol/core/limits.ts';
import { subjectsOf } from '../../../protocol/nats/subjects.ts';
import { Requests } from '../../client/requests.ts';
import type { Ports } from '../../ports/actor.ts';
import { allows } from '../../shared/auth/caller.ts';
import { passwordSha256 } from '../../shared/auth/user-password.ts';
import type { RoutedRequest } from '../../shared/http/routes.ts';
import type { HttpLogins } from '../../shared/http/server.ts';
import { LOGIN_ANSWER_MS } from '../exec/visits.ts';
import type { AgentDeps, HttpCaller } from './contract.ts';

const REMEMBERED_MS = 60_000;

export class AgentLogins implements HttpLogins {
  private readonly ports: Ports;
  private readonly registration: AgentDeps['registration'];
  private readonly subject: string;
  private requests: Requests | undefined;
  /** By name and hash of the password. */
  private readonly known = new Map<string, AgentLoginReply & { readonly untilMs: number }>();
  /** Of the one whose request is being handled. */
  private current: AgentLoginReply = {};

  constructor({ ports, options, registration }: AgentDeps) {
    this.registration = registration;
    this.ports = ports;
    this.subject = subjectsOf(options.cluster).agentAsks('login');
  }

  ownerOf(name: string, password: string | undefined, done: (owner?: string) => void): void {
    if (password === undefined && this.registration.hasUsers === false) {
      done(LOCAL_USER);
      return;
    }
    const proof = password === undefined ? undefined : passwordSha256(password);
    const key = `${proof} ${name}`;
    this.requests ??= new Requests(this.ports);
    this.requests.ask(
      this.subject,
      pack({ name, passwordSha256: proof }),
      LOGIN_ANSWER_MS,
      (outcome) => {
        const nowMs = this.ports.clock.monotonicMs();
        if (outcome.kind === 'reply') this.note(key, outcome.value as AgentLoginReply, nowMs);
        const found = this.known.get(key);
        // One of the credentials file has shown a password that this agent knows: without the leader he sees what all do.
        const unsure = password === undefined && outcome.kind !== 'reply' ? { owner: name } : {};
        const login: AgentLoginReply =
          found !== undefined && found.untilMs > nowMs ? found : unsure;
        this.current = login;
        done(login.owner);
        this.current = {};
      },
    );
  }

  /** Only inside the call in which a route gets the request. */
  callerOf({ owner, connection }: RoutedRequest): HttpCaller {
    const { grants = [], passwordMark } = this.current;
    return {
      name: owner,
      passwordMark,
      from: `HTTP ${connection?.peerAddress ?? 'unknown'}`,
      may: (right, role) => owner === LOCAL_USER || allows(grants, right, role),
    };
  }

  close(): void {
    this.requests?.close();
  }

  private note(key: string, login: AgentLoginReply, nowMs: number): void {
    this.known.delete(key);
    if (login.owner === undefined) return;
    if (this.known.size >= limits.users) this.known.delete(this.known.keys().next().value!);
    this.known.set(key, { ...login, untilMs: nowMs + REMEMBERED_MS });
  }
}
