/**
 * Keeps a watched copy of the user records, for processes that check logins but are not the leading
 * master.
 */

import { type UserRecord, userRecord } from '#protocol/auth/user-api.ts';
import { decode } from '#protocol/core/codec.ts';
import { treePaths } from '#protocol/znodes/paths.ts';
import type { CoordClient } from '../contract.ts';

/** Keyed by name. Includes removed users. */
export type Users = ReadonlyMap<string, UserRecord>;

/**
 * Far below the session's limit on pending requests, so that other users of the session are not
 * rejected.
 */
const CONCURRENT_READS_MAX = 64;

/**
 * Calls `changed` with the complete set of users, never with a partial one, which would lock the
 * others out. It is not called while there is no session.
 */
export function followUsers(
  client: CoordClient,
  changed: (users: Users) => void,
): { stop(): void } {
  const users = new Map<string, UserRecord>();
  const followed = new Map<string, { stop(): void }>();
  const unread = new Set<string>();
  let waiting: string[] = [];

  const advance = () => {
    while (unread.size < CONCURRENT_READS_MAX && waiting.length > 0) follow(waiting.pop()!);
    if (unread.size === 0) changed(new Map(users));
  };
  const follow = (name: string) => {
    unread.add(name);
    const following = client.follow('get', `${treePaths.users}/${name}`, (result) => {
      if (!result.ok && result.error.code === 'SESSION_EXPIRED') return;
      const record = result.ok && result.value.kind === 'get' && decodeUser(result.value.data);
      if (record) users.set(name, record);
      else users.delete(name);
      unread.delete(name);
      advance();
    });
    followed.set(name, following);
  };
  const listing = client.follow('children', treePaths.users, (result) => {
    if (!result.ok && result.error.code !== 'NO_NODE') return;
    const names = result.ok && result.value.kind === 'children' ? result.value.children : [];
    waiting = names.filter((name) => !followed.has(name));
    advance();
  });
  return {
    stop() {
      for (const each of [listing, ...followed.values()]) each.stop();
    },
  };
}

/** A user whose record is invalid cannot log in. The leading master logs the reason. */
function decodeUser(data: Uint8Array): UserRecord | undefined {
  try {
    return userRecord.parse(decode(data).value);
  } catch {
    return undefined;
  }
}
