/** Owners: who asks, as subjects and inboxes name him. No schemas here: every command loads this file. */

/** The account that started the cluster. The plain subjects are his, and he may do everything. */
export const LOCAL_USER = 'local';

/** What Unix accounts are called, those of directory services too; it is also the name of a znode. */
export const USER_NAME = /^[A-Za-z0-9_][A-Za-z0-9._@$-]{0,63}$/;

/** One token of a subject: `ada.l` is `ada~2el`. Only ASCII is kept. */
export function tokenOf(text: string): string {
  return text.replace(/[^A-Za-z0-9_-]/g, (sign) => {
    const code = sign.charCodeAt(0);
    return `~${(code > 0x20 && code < 0x7f ? code : 0x3f).toString(16)}`;
  });
}

export function textOfToken(token: string): string {
  if (!token.includes('~')) return token;
  return token.replace(/~([2-7][0-9a-f])/g, (_, code) =>
    String.fromCharCode(Number.parseInt(code, 16)),
  );
}

/** Below it only this owner may listen. */
export function inboxPrefixOf(owner: string): string {
  return owner === LOCAL_USER ? '_INBOX' : `_MZ_INBOX.user.${tokenOf(owner)}`;
}

const ORIGIN_LENGTH_MAX = 64;

/** A token for a reply subject, by which the caller says where he is: NATS does not tell that. */
export function originToken(place: string): string {
  return `from=${tokenOf(place.slice(0, ORIGIN_LENGTH_MAX))}`;
}

export function originIn(reply: string | undefined): string | undefined {
  const token = /from=([\w~-]+)/.exec(reply ?? '')?.[1];
  return token && textOfToken(token).slice(0, ORIGIN_LENGTH_MAX);
}
