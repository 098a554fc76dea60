/** A grant holds for a day, and its holder's rights may not: the leader's word on them is at most a second old. */
import { lostRight } from '../../actors/agent/visits.ts';
import type { AgentLoginReply, Visitor } from '../../protocol/user-api.ts';

/** A refusal is checked sooner, since the right may have been given meanwhile; those of a flood share a question. */
const FRESH_MS = { toAllow: 1_000, toRefuse: 100 };

interface Word {
  /** Undefined: no leader has answered yet. */
  login: AgentLoginReply | undefined;
  askedAtMs: number;
  asking: Promise<void> | undefined;
  /** The last question had no answer: nobody waits for the next. */
  isLeaderSilent: boolean;
}

export class Visitors {
  private readonly askLeader: (name: string) => Promise<AgentLoginReply>;
  /** By name: only of those for whom a master has signed a grant. */
  private readonly words = new Map<string, Word>();

  constructor(askLeader: Visitors['askLeader']) {
    this.askLeader = askLeader;
  }

  /** Why he may not read any more. While no leader answers, its last word holds, or else the grant. Never rejects. */
  async lostRight(visitor: Visitor): Promise<string | undefined> {
    const word = this.wordOn(visitor.name);
    const judge = () => word.login && lostRight(visitor, word.login);
    const freshMs = judge() === undefined ? FRESH_MS.toAllow : FRESH_MS.toRefuse;
    if (performance.now() - word.askedAtMs >= freshMs) word.asking ??= this.ask(visitor.name, word);
    if (!word.isLeaderSilent) await word.asking;
    return judge();
  }

  private wordOn(name: string): Word {
    const word = this.words.get(name) ?? {
      ...{ login: undefined, askedAtMs: Number.NEGATIVE_INFINITY },
      ...{ asking: undefined, isLeaderSilent: false },
    };
    this.words.set(name, word);
    return word;
  }

  private async ask(name: string, word: Word): Promise<void> {
    word.askedAtMs = performance.now();
    const login = await this.askLeader(name).catch(() => undefined);
    word.login = login ?? word.login;
    word.isLeaderSilent = login === undefined;
    word.asking = undefined;
  }
}
