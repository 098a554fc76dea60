/** A fake client whose tree contains only users, for tests of code that calls `followUsers`. */

import type { UserRecord } from '#protocol/auth/user-api.ts';
import { encode } from '#protocol/core/codec.ts';
import { treePaths } from '#protocol/znodes/paths.ts';
import { RemovedNames } from '../../shared/auth/removed-names.ts';
import type { CoordClient, FollowResult, Result } from '../contract.ts';

export function createUser(account: string, overrides: Partial<UserRecord> = {}): UserRecord {
  const record = { account, groups: [], nonce: 'n', isOperator: false };
  return { ...record, addedAtMs: 0, ...overrides };
}

/** Handlers are first called by `set`, which adds or changes users. */
export function followedUsers() {
  const handlers = new Map<string, (result: Result<FollowResult>) => void>();
  const names = new Set<string>();
  const follow: CoordClient['follow'] = (_, path, handler) => {
    handlers.set(path, handler);
    return { stop: () => void handlers.delete(path) };
  };
  const notify = (path: string, value: object) =>
    handlers.get(path)?.({ ok: true, value: value as FollowResult });
  return {
    client: { follow } as CoordClient,
    set(users: Readonly<Record<string, Partial<UserRecord>>>, expiredNames: string[] = []): void {
      for (const name of Object.keys(users)) names.add(name);
      notify(treePaths.users, { kind: 'children', children: [...names] });
      const expired = new RemovedNames();
      for (const name of expiredNames) expired.add(name);
      notify(treePaths.removedUsers, { kind: 'get', data: Buffer.from(JSON.stringify(expired)) });
      for (const [name, overrides] of Object.entries(users))
        notify(`${treePaths.users}/${name}`, {
          kind: 'get',
          data: encode(createUser(name, overrides), 'json'),
        });
    },
  };
}
