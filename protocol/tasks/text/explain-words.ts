/** The sentences of `mesozoo explain`. The page's browser runs this file too, so that both say the same. */
import type { ExplainReply } from '../task-api.ts';

export type Explanation = Omit<ExplainReply, 'taskId' | 'state'>;

const AGENTS_NAMED = 10;

/** What there is to say beside `why`: its place in line, what would help, drained agents, its directory. */
export function sentencesOf(reply: Explanation): readonly string[] {
  const { ahead = 0, before = [], remedy, agentsDrained, directory } = reply;
  const sentences: string[] = [];
  if (before.length > 0) {
    const named = before.map(({ id, role }) => `${id} (${role})`);
    sentences.push(`Place ${ahead + 1}, behind ${someOf(named, ahead)}.`);
  }
  if (remedy !== undefined) sentences.push(`What would let it run: ${remedy}.`);
  if (agentsDrained !== undefined)
    sentences.push(`Agents that are drained, and do not count: ${agentsDrained}.`);
  if (directory !== undefined) {
    const { path, agents } = directory;
    const named = someOf(agents.slice(0, AGENTS_NAMED), agents.length);
    sentences.push(`It starts in ${path}, which is on ${named}.`);
  }
  return sentences;
}

function someOf(named: readonly string[], count: number): string {
  return `${named.join(', ')}${count > named.length ? ` and ${count - named.length} more` : ''}`;
}
