/** A tree that has nothing but users, for who follows them. */

import type { UserRecord } from '../../../protocol/auth/user-api.ts';
import { encode } from '../../../protocol/core/codec.ts';
import { treePaths } from '../../../protocol/znodes/paths.ts';
import type { Answer, CoordClient, Followed } from '../contract.ts';

export function userOf(account: string, more: Partial<UserRecord> = {}): UserRecord {
  const record = { account, groups: [], nonce: 'n', passwordSha256: '', isOperator: false };
  return { ...record, addedAtMs: 0, ...more };
}

/** Nothing is told before `set`, which adds users or changes them. */
export function followedUsers() {
  const handlers = new Map<string, (answer: Answer<Followed>) => void>();
  const names = new Set<string>();
  const follow: CoordClient['follow'] = (_, path, handler) => {
    handlers.set(path, handler);
    return { stop: () => void handlers.delete(path) };
  };
  const tell = (path: string, value: object) =>
    handlers.get(path)?.({ ok: true, value: value as Followed });
  return {
    client: { follow } as CoordClient,
    set(users: Readonly<Record<string, Partial<UserRecord>>>): void {
      for (const name of Object.keys(users)) names.add(name);
      tell(treePaths.users, { kind: 'children', children: [...names] });
      for (const [name, more] of Object.entries(users))
        tell(`${treePaths.users}/${name}`, {
          kind: 'get',
          data: encode(userOf(name, more), 'json'),
        });
    },
  };
}
