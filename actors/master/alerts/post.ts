/** Builds the body of a post to the webhook. */
import type { WebhookPost } from '#protocol/cluster/alert-api.ts';
import { formatProblem, type Problem } from '#protocol/cluster/problems.ts';
import { CHANGES_MAX } from './tracker.ts';

/** Together these stay below the 4,000 characters at which Slack and Mattermost cut a message. */
const LINES_MAX = 8;
const LINE_LENGTH_MAX = 450;

/** Returns JSON. `problems` must have the most severe first. A post without changes is a test. */
export function encodePost(content: Omit<WebhookPost, 'text' | 'status'>): string {
  const { cluster, raised, resolved, problems } = content;
  const worst = problems[0]?.severity ?? 'warning';
  const status = worst === 'warning' ? 'healthy' : worst;
  const formatRaised = (one: Problem) => `${one.code} (${one.severity}): ${formatProblem(one)}`;
  const formatResolved = (one: Problem) =>
    raised.includes(one)
      ? `Began and ended: ${one.code}: ${one.message}`
      : `Resolved: ${one.code} ${one.object}`;
  const changes = [
    ...raised.filter((one) => !resolved.includes(one)).map(formatRaised),
    ...resolved.map(formatResolved),
  ];
  const lines = [
    `The mesozoo cluster ${cluster} is ${status}. Open problems: ${problems.length}.`,
    ...changes.slice(0, LINES_MAX),
  ];
  if (changes.length === 0) lines.push('This is a test. Problems and their ends will appear here.');
  if (changes.length > LINES_MAX)
    lines.push(`… and ${changes.length - LINES_MAX} more: run "mesozoo status".`);
  const text = lines.map(escapeLine).join('\n');
  return JSON.stringify({ text, status, ...content, problems: problems.slice(0, CHANGES_MAX) });
}

/**
 * A line has names that users choose. A chat would turn `<!channel>` or `@all` into a mention, and
 * `[text](url)` into a disguised link, which a zero-width space prevents. `dump@ada` is no mention,
 * and stays as it is, so that a remedy can be copied.
 */
function escapeLine(line: string): string {
  const escaped = line
    .replace(/[\p{Cc}\p{Cf}\p{Zl}\p{Zp}]/gu, ' ')
    .replaceAll('&', '&amp;')
    .replaceAll('<', '&lt;')
    .replaceAll('>', '&gt;')
    .replace(/(?<![a-z\d])@|@(?=everyone|here)|\](?=\()/gi, '$&\u200b');
  const isLong = escaped.length > LINE_LENGTH_MAX;
  return (isLong ? `${escaped.slice(0, LINE_LENGTH_MAX)}…` : escaped).toWellFormed();
}
