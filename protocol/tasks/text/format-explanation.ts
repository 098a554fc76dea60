/**
 * Formats the output of `mesozoo explain`. This file also runs in the browser, so that the web UI
 * shows the same text.
 */
import { formatDuration, formatList } from '../../core/format.ts';
import type { ExplainReply } from '../task-views.ts';

export type Explanation = Omit<ExplainReply, 'taskId' | 'state'>;

const AGENTS_NAMED = 10;

/**
 * Formats the details that follow `summary`: expected start, queue position, remedy, drained agents and working
 * directory.
 */
export function formatExplanation(reply: Explanation, nowMs: number): readonly string[] {
  const { ahead = 0, before = [], remedy, agentsDrained, directory } = reply;
  const sentences: string[] = [];
  if (reply.expectedStartMs !== undefined)
    sentences.push(`Expected start: ${formatExpectedStart(reply.expectedStartMs, nowMs)}.`);
  else if (reply.waitsForUnknownEnd === true)
    sentences.push(
      'Expected start: unknown, because a task before it has no time limit and no predicted end.',
    );
  if (before.length > 0) {
    const named = before.map(({ id, role }) => `${id} (${role})`);
    sentences.push(
      `Queue position ${ahead + 1}, behind ${formatList(named, named.length, ahead)}.`,
    );
  }
  if (reply.factors !== undefined) sentences.push(formatFactors(reply.factors));
  if (reply.guarantee !== undefined) sentences.push(`${reply.guarantee}.`);
  if (reply.lending !== undefined) sentences.push(`${reply.lending}.`);
  if (remedy !== undefined) sentences.push(`What would let it run: ${remedy}.`);
  if (agentsDrained !== undefined)
    sentences.push(`Drained agents, which were not considered: ${agentsDrained}.`);
  for (const { hostname, reason } of reply.faults ?? [])
    sentences.push(`Fault on ${hostname}: ${reason}.`);
  if (directory !== undefined && directory.agents.length > 0) {
    const { path, agents } = directory;
    const named = formatList(agents, AGENTS_NAMED);
    sentences.push(`It starts in ${path}, which is on ${named}.`);
  }
  return sentences;
}

/** `now` or `in 9m 57s` */
export function formatExpectedStart(startMs: number, nowMs: number): string {
  return startMs - nowMs < 1_000 ? 'now' : `in ${formatDuration(startMs - nowMs)}`;
}

function formatFactors(factors: NonNullable<Explanation['factors']>): string {
  const { priority, fairShare, age, user, users, role, heldShare, effectiveUsage } = factors;
  const percent = (share: number) => `${Number((share * 100).toFixed(1))}%`;
  return `Factors: priority ${priority}, fair share ${fairShare.toFixed(3)}, age ${age.toFixed(3)}; the highest sum goes first. User ${user} holds ${percent(heldShare)} of the cluster, and has ${percent(effectiveUsage)} of the present and recent usage of the ${users} users in role ${role}.`;
}
