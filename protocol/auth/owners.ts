/**
 * How subjects and inboxes encode the calling user. This file loads no schemas, because every
 * command imports it.
 */

/**
 * The account that started the cluster. It uses the unprefixed subjects and has all permissions.
 */
export const LOCAL_USER = 'local';

/**
 * Accepts Unix account names, including those of directory services. A user name is also a znode
 * name.
 */
export const USER_NAME = /^[A-Za-z0-9_][A-Za-z0-9._@$-]{0,63}$/;

/** Escapes text as one subject token: `ada.l` becomes `ada~2el`. Non-ASCII characters are lost. */
export function escapeToken(text: string): string {
  return text.replace(/[^A-Za-z0-9_-]/g, (character) => {
    const code = character.charCodeAt(0);
    return `~${(code > 0x20 && code < 0x7f ? code : 0x3f).toString(16)}`;
  });
}

export function unescapeToken(token: string): string {
  if (!token.includes('~')) return token;
  return token.replace(/~([2-7][0-9a-f])/g, (_, code) =>
    String.fromCharCode(Number.parseInt(code, 16)),
  );
}

/**
 * Returns the inbox prefix to which only this user may subscribe. A host that vouches for the user
 * has another, because replies to the user's other clients may contain the password.
 */
export function getInboxPrefix(owner: string, isVouched = false): string {
  if (owner === LOCAL_USER) return '_INBOX';
  return `_MZ_INBOX.user.${escapeToken(owner)}${isVouched ? '~host' : ''}`;
}

/** Returns the user whose inbox the subject is in. Anybody can name it as a reply subject. */
export function parseInboxOwner(subject: string): string | undefined {
  const token = /^_MZ_INBOX\.user\.([^.]+?)(~host)?\./.exec(subject)?.[1];
  return token && unescapeToken(token);
}

const ORIGIN_LENGTH_MAX = 64;

/**
 * Returns a reply subject token in which a client reports its location for the audit log; NATS does
 * not provide it.
 */
export function originToken(origin: string): string {
  return `from=${escapeToken(origin.slice(0, ORIGIN_LENGTH_MAX))}`;
}

export function parseOrigin(reply: string | undefined): string | undefined {
  const token = /from=([\w~-]+)/.exec(reply ?? '')?.[1];
  return token && unescapeToken(token).slice(0, ORIGIN_LENGTH_MAX);
}
