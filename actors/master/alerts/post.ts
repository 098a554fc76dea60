/** Builds the body of a post to the webhook, within the size that its receiver takes. */
import type { WebhookFormat, WebhookPost } from '#protocol/cluster/alert-api.ts';
import { formatProblem, type Problem } from '#protocol/cluster/problems.ts';
import { shorten } from '#protocol/core/format.ts';
import { type ChatFormat, encodeForChat, escapeLine } from './post-formats.ts';
import { CHANGES_MAX } from './tracker.ts';

/** Discord has the lowest limit, of this many characters. ntfy counts bytes. */
const TEXT_BYTES_MAX = 2_000;
const LINES_MAX = 20;
/** One line always fits into the text, because a UTF-16 unit takes three bytes at most. */
const LINE_LENGTH_MAX = 450;

/** A problem that has begun, ended, or both. */
export interface Change {
  readonly problem: Problem;
  readonly isRaised: boolean;
  readonly isResolved: boolean;
}

/** Both lists have the most severe first. A post without changes is a test. */
export interface PostContent {
  readonly cluster: string;
  readonly changes: readonly Change[];
  readonly problems: readonly Problem[];
}

export interface PostLimits {
  readonly format: WebhookFormat;
  /** Nobody has chosen the format, so JSON may give way to its `text` alone. */
  readonly isGuessed: boolean;
  readonly bytesMax: number;
}

export interface Post {
  readonly body: string;
  /** How many of the changes it delivers, from the first. The others need further posts. */
  readonly changeCount: number;
}

/** Returns the largest post within `bytesMax`, or else the smallest. */
export function buildPost(content: PostContent, { format, isGuessed, bytesMax }: PostLimits): Post {
  let smallest: Post | undefined;
  for (const post of listPosts(content, format, isGuessed)) {
    if (Buffer.byteLength(post.body) <= bytesMax) return post;
    smallest = post;
  }
  return smallest!;
}

/** Lists ever smaller posts. */
function* listPosts(
  content: PostContent,
  format: WebhookFormat,
  isGuessed: boolean,
): Generator<Post> {
  if (format === 'json') {
    for (let count = CHANGES_MAX; count > 0; count = Math.floor(count / 2))
      yield buildJsonPost(content, count);
    if (!isGuessed) return;
  }
  const chat: ChatFormat = format === 'json' ? 'slack' : format;
  for (let count = countFittingLines(content, chat); count >= 0; count--)
    yield {
      body: encodeForChat(chat, formatText(content, chat, count)),
      // A receiver that takes not even one line learns only the number of the changes.
      changeCount: count || content.changes.length,
    };
}

function buildJsonPost(content: PostContent, count: number): Post {
  const changes = content.changes.slice(0, count);
  const post: WebhookPost = {
    text: formatText(content, 'json', Math.min(count, countFittingLines(content, 'json'))),
    status: getStatus(content),
    cluster: content.cluster,
    raised: changes.filter(({ isRaised }) => isRaised).map(({ problem }) => problem),
    resolved: changes.filter(({ isResolved }) => isResolved).map(({ problem }) => problem),
    problems: content.problems.slice(0, count),
  };
  return { body: JSON.stringify(post), changeCount: changes.length };
}

function getStatus({ problems }: PostContent): WebhookPost['status'] {
  const worst = problems[0]?.severity ?? 'warning';
  return worst === 'warning' ? 'healthy' : worst;
}

function countFittingLines(content: PostContent, format: WebhookFormat): number {
  let count = Math.min(content.changes.length, LINES_MAX);
  while (count > 1 && Buffer.byteLength(formatText(content, format, count)) > TEXT_BYTES_MAX)
    count -= 1;
  return count;
}

/** Returns a summary, and a line for each of the first `count` changes. */
function formatText(content: PostContent, format: WebhookFormat, count: number): string {
  const { cluster, changes, problems } = content;
  const lines = [
    `The mesozoo cluster ${cluster} is ${getStatus(content)}. Open problems: ${problems.length}.`,
    ...changes.slice(0, count).map(formatChange),
  ];
  if (changes.length === 0) lines.push('This is a test. Problems and their ends will appear here.');
  if (changes.length > count)
    lines.push(`… and ${changes.length - count} more: run "mesozoo status".`);
  return lines
    .map((line) => shorten(escapeLine(line, format), LINE_LENGTH_MAX).toWellFormed())
    .join('\n');
}

function formatChange({ problem, isRaised, isResolved }: Change): string {
  const { code, severity, object, message } = problem;
  if (!isResolved) return `${code} (${severity}): ${formatProblem(problem)}`;
  return isRaised ? `Began and ended: ${code}: ${message}` : `Resolved: ${code} ${object}`;
}
