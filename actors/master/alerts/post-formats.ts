/** The requests that chats accept, each as its documentation has it. */
import type { WebhookFormat } from '#protocol/cluster/alert-api.ts';
import type { HttpClientRequest } from '../../ports/http-client.ts';

export type ChatFormat = Exclude<WebhookFormat, 'json'>;

interface Chat {
  /** Matches the host and path of the chat's URLs. */
  readonly urlPattern: RegExp;
  /** Whether the chat reads `&lt;` as `<`. */
  readonly hasEntities?: true;
  readonly contentType?: string;
  encode(text: string): string;
}

const encodeText = (text: string): string => JSON.stringify({ text });

const chats: Readonly<Record<ChatFormat, Chat>> = {
  slack: {
    // Discord takes Slack's format at a URL with this suffix.
    urlPattern: /^hooks\.slack(-gov)?\.com\/|\/api(\/v\d+)?\/webhooks\/\d+\/[^/]+\/slack\/?$/,
    hasEntities: true,
    encode: encodeText,
  },
  mattermost: { urlPattern: /\/hooks\/[a-z\d]{26}$/, hasEntities: true, encode: encodeText },
  discord: {
    urlPattern: /\/api(\/v\d+)?\/webhooks\/\d+\/[^/]+\/?$/,
    encode: (content) => JSON.stringify({ content, allowed_mentions: { parse: [] } }),
  },
  'google-chat': { urlPattern: /\/v1\/spaces\/[^/]+\/messages$/, encode: encodeText },
  teams: {
    urlPattern: /\.webhook\.office\.com\/|\/workflows\/[^/]+\/triggers\/manual\/paths\/invoke$/,
    encode: encodeCard,
  },
  ntfy: { urlPattern: /^ntfy\./, contentType: 'text/plain; charset=utf-8', encode: (text) => text },
};

export function detectFormat(url: string): WebhookFormat {
  const { hostname, pathname } = new URL(url);
  const formats = Object.keys(chats) as ChatFormat[];
  return formats.find((format) => chats[format].urlPattern.test(hostname + pathname)) ?? 'json';
}

export function encodeForChat(format: ChatFormat, text: string): string {
  return chats[format].encode(text);
}

/** Returns where a post in this format goes, and how it is labelled. */
export function addressPost(
  url: string,
  format: WebhookFormat,
): Pick<HttpClientRequest, 'url' | 'contentType'> {
  if (format === 'json') return { url };
  if (format !== 'discord') return { url, contentType: chats[format].contentType };
  // Without `wait`, Discord answers with a success even if it does not save the message.
  const confirming = new URL(url);
  confirming.searchParams.set('wait', 'true');
  return { url: confirming.href };
}

/**
 * A line has names that users choose. A chat would turn `<!channel>` or `@all` into a mention, and
 * `[text](url)` into a disguised link, which a zero-width space prevents. `dump@ada` is no mention,
 * and stays as it is, so that a remedy can be copied.
 */
export function escapeLine(line: string, format: WebhookFormat): string {
  const plain = line.replace(/[\p{Cc}\p{Cf}\p{Zl}\p{Zp}]/gu, ' ');
  const escaped =
    format === 'json' || chats[format].hasEntities
      ? plain.replaceAll('&', '&amp;').replaceAll('<', '&lt;').replaceAll('>', '&gt;')
      : plain;
  return escaped.replace(/(?<![a-z\d])@|@(?=everyone|here)|\](?=\()|</gi, '$&\u200b');
}

/** A workflow of Teams answers with a success to any body, and then drops one without a card. */
function encodeCard(text: string): string {
  const content = {
    $schema: 'http://adaptivecards.io/schemas/adaptive-card.json',
    type: 'AdaptiveCard',
    version: '1.2',
    body: text.split('\n').map((line) => ({ type: 'TextBlock', text: line, wrap: true })),
  };
  const contentType = 'application/vnd.microsoft.card.adaptive';
  return JSON.stringify({ type: 'message', attachments: [{ contentType, content }] });
}
