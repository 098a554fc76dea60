/** The key of a source, which is also the name of its znode. Equal sources of two users differ in it. */
import type { SourceName } from '#actors/ports/source-store.ts';
import { escapeToken, unescapeToken } from '#protocol/auth/owners.ts';

export function toSourceKey({ id, owner }: SourceName): string {
  return `${id}-${escapeToken(owner)}`;
}

export function parseSourceKey(key: string): SourceName {
  const [id = '', ...owner] = key.split('-');
  return { id, owner: unescapeToken(owner.join('-')) };
}
