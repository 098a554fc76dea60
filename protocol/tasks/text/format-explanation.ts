/**
 * Formats the output of `mesozoo explain`. This file also runs in the browser, so that the web UI
 * shows the same text.
 */
import type { ExplainReply } from '../task-views.ts';

export type Explanation = Omit<ExplainReply, 'taskId' | 'state'>;

const AGENTS_NAMED = 10;

/**
 * Formats the details that follow `summary`: queue position, remedy, drained agents and working
 * directory.
 */
export function formatExplanation(reply: Explanation): readonly string[] {
  const { ahead = 0, before = [], remedy, agentsDrained, directory } = reply;
  const sentences: string[] = [];
  if (before.length > 0) {
    const named = before.map(({ id, role }) => `${id} (${role})`);
    sentences.push(`Queue position ${ahead + 1}, behind ${formatTruncatedList(named, ahead)}.`);
  }
  if (remedy !== undefined) sentences.push(`What would let it run: ${remedy}.`);
  if (agentsDrained !== undefined)
    sentences.push(`Drained agents, which were not considered: ${agentsDrained}.`);
  if (directory !== undefined) {
    const { path, agents } = directory;
    const named = formatTruncatedList(agents.slice(0, AGENTS_NAMED), agents.length);
    sentences.push(`It starts in ${path}, which is on ${named}.`);
  }
  return sentences;
}

function formatTruncatedList(named: readonly string[], count: number): string {
  return `${named.join(', ')}${count > named.length ? ` and ${count - named.length} more` : ''}`;
}
