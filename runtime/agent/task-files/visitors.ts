/** A grant holds for a day, and its holder's rights may not: the leader's word on them is at most a second old. */

import { lostRight } from '../../../actors/agent/exec/visits.ts';
import type { Logger } from '../../../actors/ports/actor.ts';
import type { AgentLoginReply, Visitor } from '../../../protocol/auth/user-api.ts';

/** A refusal is checked sooner, since the right may have been given meanwhile; those of a flood share a question. */
const FRESH_MS = { toAllow: 1_000, toRefuse: 100 };
/** For so long after a question without an answer nobody waits for the next. */
const SILENT_MS = 5_000;

interface Word {
  /** Undefined: no leader has answered yet. */
  login: AgentLoginReply | undefined;
  askedAtMs: number;
  asking: Promise<void> | undefined;
  /** When the last question was found to have no answer; never, where it had one. */
  failedAtMs: number;
}

export class Visitors {
  private readonly askLeader: (name: string) => Promise<AgentLoginReply>;
  private readonly log: Pick<Logger, 'warn'>;
  /** By name: only of those for whom a master has signed a grant. */
  private readonly words = new Map<string, Word>();

  constructor(askLeader: Visitors['askLeader'], log: Visitors['log']) {
    this.log = log;
    this.askLeader = askLeader;
  }

  /** Why he may not read any more. While no leader answers, its last word holds, or else the grant. Never rejects. */
  async lostRight(visitor: Visitor): Promise<string | undefined> {
    const word = this.wordOn(visitor.name);
    const judge = () => word.login && lostRight(visitor, word.login);
    const freshMs = judge() === undefined ? FRESH_MS.toAllow : FRESH_MS.toRefuse;
    if (performance.now() - word.askedAtMs >= freshMs) word.asking ??= this.ask(visitor.name, word);
    if (performance.now() - word.failedAtMs >= SILENT_MS) await word.asking;
    return judge();
  }

  private wordOn(name: string): Word {
    const word = this.words.get(name) ?? {
      login: undefined,
      askedAtMs: Number.NEGATIVE_INFINITY,
      asking: undefined,
      failedAtMs: Number.NEGATIVE_INFINITY,
    };
    this.words.set(name, word);
    return word;
  }

  private async ask(name: string, word: Word): Promise<void> {
    word.askedAtMs = performance.now();
    const login = await this.askLeader(name).catch((error: unknown) => {
      this.log.warn('files are served without a new word of the leader', { user: name, error });
      return undefined;
    });
    word.login = login ?? word.login;
    word.failedAtMs = login === undefined ? performance.now() : Number.NEGATIVE_INFINITY;
    word.asking = undefined;
  }
}
