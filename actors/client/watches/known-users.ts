/**
 * Keeps a watched copy of the user records, for processes that check logins but are not the leading
 * master.
 */

import { type UserRecord, userRecord } from '#protocol/auth/user-api.ts';
import { decode } from '#protocol/core/codec.ts';
import { treePaths } from '#protocol/znodes/paths.ts';
import { RemovedNames } from '../../shared/auth/removed-names.ts';
import type { CoordClient, FollowResult, Result } from '../contract.ts';

/** Keyed by name. Includes removed users, until their records expire. */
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
  changed: (users: Users, expired: RemovedNames) => void,
): { stop(): void } {
  const users = new Map<string, UserRecord>();
  const followed = new Map<string, { stop(): void }>();
  const unread = new Set<string>();
  let waiting: string[] = [];
  /** Undefined while it is being read. */
  let expired: RemovedNames | undefined = new RemovedNames();
  let expiredWatch: { stop(): void } | undefined;

  const advance = () => {
    while (unread.size < CONCURRENT_READS_MAX && waiting.length > 0) follow(waiting.pop()!);
    if (unread.size === 0 && expired) changed(new Map(users), expired);
  };
  // A tombstone may have expired, and our watch may not have delivered its name yet. In between,
  // the removed user would count as unknown. So we report nothing until a later read has answered.
  const rereadExpired = () => {
    if (expired === undefined) return;
    expired = undefined;
    expiredWatch?.stop();
    expiredWatch = client.follow('get', treePaths.removedUsers, (result) => {
      if (!result.ok && result.error.code === 'SESSION_EXPIRED') return;
      expired = decodeExpired(result);
      advance();
    });
  };
  const follow = (name: string) => {
    unread.add(name);
    const following = client.follow(
      'get',
      `${treePaths.users}/${name}`,
      (result) => {
        if (!result.ok && result.error.code === 'SESSION_EXPIRED') return;
        const record = result.ok && result.value.kind === 'get' && decodeUser(result.value.data);
        if (record) users.set(name, record);
        else users.delete(name);
        if (!result.ok && result.error.code === 'NO_NODE') {
          // If the user is added again, the next listing has the name.
          following.stop();
          followed.delete(name);
          rereadExpired();
        }
        unread.delete(name);
        advance();
      },
      { awaitsCreation: false },
    );
    followed.set(name, following);
  };
  const listing = client.follow('children', treePaths.users, (result) => {
    if (!result.ok && result.error.code !== 'NO_NODE') return;
    const names = result.ok && result.value.kind === 'children' ? result.value.children : [];
    waiting = names.filter((name) => !followed.has(name));
    rereadExpired();
    advance();
  });
  return {
    stop() {
      for (const each of [listing, expiredWatch, ...followed.values()]) each?.stop();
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

function decodeExpired(result: Result<FollowResult>): RemovedNames {
  if (!result.ok && result.error.code === 'NO_NODE') return new RemovedNames();
  try {
    return RemovedNames.parse(
      result.ok &&
        result.value.kind === 'get' &&
        JSON.parse(Buffer.from(result.value.data).toString()),
    );
  } catch {
    return RemovedNames.createFull();
  }
}
