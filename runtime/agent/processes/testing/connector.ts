/** A connector whose relays need no root: its name service knows only the test's own account. */
import { UserResolver } from '../../host/users.ts';
import { TaskConnector } from '../connection.ts';

export const OWN_ACCOUNT = 'own';

export const connector = new TaskConnector(
  new UserResolver(async (name) =>
    name === OWN_ACCOUNT
      ? { uid: process.getuid!(), gid: process.getgid!(), groups: [] }
      : { failure: 'no such user', obstacle: { kind: 'account', message: 'no such user' } },
  ),
);
