/** The users of the tree, followed by watches: for whoever checks logins without being the leading master. */

import { type UserRecord, userRecord } from '../../../protocol/auth/user-api.ts';
import { decode } from '../../../protocol/core/codec.ts';
import { treePaths } from '../../../protocol/znodes/paths.ts';
import type { CoordClient } from '../contract.ts';

/** By name, with those that were removed. */
export type Users = ReadonlyMap<string, UserRecord>;

/** Far fewer than a session lets wait: who shares it must not be refused for our sake. */
const READS_AT_ONCE = 64;

/**
 * `changed` is told all of them whenever they are known as a whole: never a part, which would shut the others out.
 * Between sessions nothing is told.
 */
export function followUsers(
  client: CoordClient,
  changed: (users: Users) => void,
): { stop(): void } {
  const users = new Map<string, UserRecord>();
  const followed = new Map<string, { stop(): void }>();
  const unread = new Set<string>();
  let waiting: string[] = [];

  const goOn = () => {
    while (unread.size < READS_AT_ONCE && waiting.length > 0) follow(waiting.pop()!);
    if (unread.size === 0) changed(new Map(users));
  };
  const follow = (name: string) => {
    unread.add(name);
    const following = client.follow('get', `${treePaths.users}/${name}`, (answer) => {
      if (!answer.ok && answer.error.code === 'SESSION_EXPIRED') return;
      const record = answer.ok && answer.value.kind === 'get' && recordIn(answer.value.data);
      if (record) users.set(name, record);
      else users.delete(name);
      unread.delete(name);
      goOn();
    });
    followed.set(name, following);
  };
  const listing = client.follow('children', treePaths.users, (answer) => {
    if (!answer.ok && answer.error.code !== 'NO_NODE') return;
    const names = answer.ok && answer.value.kind === 'children' ? answer.value.children : [];
    waiting = names.filter((name) => !followed.has(name));
    goOn();
  });
  return {
    stop() {
      for (const each of [listing, ...followed.values()]) each.stop();
    },
  };
}

/** Whose record is not readable cannot log in; the leader's log says why. */
function recordIn(data: Uint8Array): UserRecord | undefined {
  try {
    return userRecord.parse(decode(data).value);
  } catch {
    return undefined;
  }
}
