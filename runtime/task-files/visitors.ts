/** A grant holds for a day, and its holder's rights may not: the leader's word on them is at most a second old. */
import { lostRight } from '../../actors/agent/visits.ts';
import type { AgentLoginReply, Visitor } from '../../protocol/user-api.ts';

const FRESH_MS = 1_000;

interface Word {
  readonly askedAtMs: number;
  /** Undefined: no leader has answered yet. */
  readonly login: Promise<AgentLoginReply | undefined>;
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
    const judge = async (freshMs: number) => {
      const login = await this.wordOn(visitor.name, freshMs).login;
      return login && lostRight(visitor, login);
    };
    // The right may have been given since that word.
    return (await judge(FRESH_MS)) && judge(0);
  }

  private wordOn(name: string, freshMs: number): Word {
    const last = this.words.get(name);
    const askedAtMs = performance.now();
    if (last !== undefined && askedAtMs - last.askedAtMs < freshMs) return last;
    const word = { askedAtMs, login: this.askLeader(name).catch(() => last?.login) };
    this.words.set(name, word);
    return word;
  }
}
