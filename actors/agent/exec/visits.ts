/**
 * People who are inside attempts for a while: attached, in a shell, or with a stream open. They were let in by the rights
 * that they had then, so the leader is asked each second whether they still have them. While none answers they stay.
 */

import { LOCAL_USER } from '../../../protocol/auth/owners.ts';
import type { AgentLoginReply, Visitor } from '../../../protocol/auth/user-api.ts';
import { pack } from '../../../protocol/core/codec.ts';
import { subjectsOf } from '../../../protocol/nats/subjects.ts';
import { Requests } from '../../client/requests.ts';
import type { Ports, Timer } from '../../ports/actor.ts';
import { allows } from '../../shared/auth/caller.ts';

interface Visit {
  readonly visitor: Visitor;
  readonly expel: (why: string) => void;
}

type VisitsDeps = Pick<Ports, 'clock' | 'random' | 'transport' | 'log'> & {
  readonly cluster: string;
};

const ASK_EVERY_MS = 1_000;
/** So long the leader's word on a user is waited for. */
export const LOGIN_ANSWER_MS = 2_000;

export type Admitted = Omit<Visitor, 'asOperator'>;

/** Of who was let into an attempt of this `owner`. Both are left out for `local`. */
export function visitorOf(admitted: Admitted = { name: LOCAL_USER }, owner = LOCAL_USER): Visitor {
  const { name, passwordMark } = admitted;
  return { name, passwordMark, asOperator: name !== owner };
}

export class Visits {
  private readonly deps: VisitsDeps;
  private readonly open = new Set<Visit>();
  private requests: Requests | undefined;
  private timer: Timer | undefined;

  constructor(deps: VisitsDeps) {
    this.deps = deps;
  }

  /** `expel` is called at most once, never inside this call. What is returned ends the visit, however often it is called. */
  begin(visitor: Visitor, expel: Visit['expel']): () => void {
    const visit = { visitor, expel };
    if (visitor.name !== LOCAL_USER) this.open.add(visit);
    this.askSoon();
    return () => void this.open.delete(visit);
  }

  stop(): void {
    this.timer?.cancel();
    this.requests?.close();
  }

  private askSoon(): void {
    if (this.timer !== undefined || this.open.size === 0) return;
    this.timer = this.deps.clock.after(ASK_EVERY_MS, () => {
      this.timer = undefined;
      const byName = Map.groupBy(this.open, ({ visitor }) => visitor.name);
      for (const [name, visits] of byName) this.ask(name, visits);
      this.askSoon();
    });
  }

  /** The answer may be older than a visit that begins meanwhile: that one is not judged by it. */
  private ask(name: string, visits: readonly Visit[]): void {
    const subject = subjectsOf(this.deps.cluster).agentAsks('login');
    this.requests ??= new Requests(this.deps);
    this.requests.ask(subject, pack({ name }), LOGIN_ANSWER_MS, (outcome) => {
      if (outcome.kind !== 'reply') return;
      for (const visit of visits) {
        const why = lostRight(visit.visitor, outcome.value as AgentLoginReply);
        if (why === undefined || !this.open.delete(visit)) continue;
        this.deps.log.info('visit ended', { why });
        visit.expel(why);
      }
    });
  }
}

/** In words; undefined where the leader's answer lets him stay. */
export function lostRight(visitor: Visitor, now: AgentLoginReply): string | undefined {
  const { name, asOperator, passwordMark = now.passwordMark } = visitor;
  if (now.owner === undefined) return `${name} was removed`;
  if (passwordMark !== now.passwordMark) return `${name} has another password now`;
  if (!asOperator || now.owner === LOCAL_USER || allows(now.grants ?? [], 'operate'))
    return undefined;
  return `${name} is no operator any more`;
}
