/**
 * The only place where the agent connects to a port or socket that a user has chosen: for health
 * checks and for attached clients, such as `mesozoo forward`
 * (docs/design/agents.md#root-does-nothing-for-a-task).
 *
 * The port need not be the task's. A server or a firewall can ask the kernel which account has made
 * a connection, and would admit every user if the answer were root. So a small process with the
 * task's account makes the connection, and relays it (../wrapper/connection.pl).
 */

import { lookup } from 'node:dns/promises';
import { connect, type Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import ipaddr from 'ipaddr.js';
import type { AccountId } from '#protocol/auth/accounts.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { formatOwner, type UserLookupResult, type UserResolver } from '../host/users.ts';
import { TaskDirectory } from '../sandbox/task-directory.ts';
import { forkAs } from '../wrapper/launcher.ts';
import { RelayedSocket } from './relayed-socket.ts';

/** The relays are outside the limits of tasks. Each takes less than 1 MiB. */
const RELAYS_PER_ACCOUNT_MAX = 1024;

export interface ConnectionOrigin {
  /** The task's account; undefined for the agent's own. */
  readonly account: AccountId | undefined;
  /** A process of a rootless container, whose network the host has no route to. */
  readonly insidePid?: number | undefined;
}

type ForkRelay = (owner: string) => Promise<Socket>;

export class TaskConnector {
  private readonly users: UserResolver;
  private readonly relayCounts = new Map<AccountId | undefined, number>();

  constructor(users: UserResolver) {
    this.users = users;
  }

  /**
   * Like `net.connect` with `allowHalfOpen`. The stream fails with a system error, or with
   * LAUNCH_FAILED if the agent could not even try.
   */
  connect(origin: ConnectionOrigin, host: string, port: number): Duplex {
    if (origin.account === undefined && origin.insidePid === undefined)
      return connect({ host, port, noDelay: true, allowHalfOpen: true });
    return this.relayToPort(origin, 'close', host, port);
  }

  /**
   * Like `connect`, but the server gets a reset unless both sides have ended, even if the agent is
   * killed. Node cannot ask the kernel for that, so the agent's own account needs a relay too.
   */
  forward(account: AccountId | undefined, port: number): Duplex {
    return this.relayToPort({ account }, 'reset', 'localhost', port);
  }

  /** Like `connect`, for the Unix socket `name` in the work directory of a sandbox. Follows no link. */
  connectToSocket(account: AccountId | undefined, work: string, name: string): Duplex {
    if (account !== undefined)
      return this.relay(account, (owner) => forkAs(['socket', owner, work, name]));
    try {
      using directory = new TaskDirectory(work);
      // Node makes the system call before it returns, so the path is still valid.
      return connect({ path: directory.locateSocket(name), allowHalfOpen: true });
    } catch (error) {
      return new RelayedSocket(Promise.reject(error));
    }
  }

  private relayToPort(
    { account, insidePid }: ConnectionOrigin,
    onLoss: 'reset' | 'close',
    host: string,
    port: number,
  ): Duplex {
    return this.relay(account, async (owner) => {
      const addresses = (await lookup(host, { all: true })).map(({ address }) =>
        Buffer.from(ipaddr.parse(address).toByteArray()).toString('hex'),
      );
      return forkAs(['connection', owner, `${insidePid ?? ''}`, onLoss, `${port}`, ...addresses]);
    });
  }

  private relay(account: AccountId | undefined, fork: ForkRelay): Duplex {
    const count = (change: number) =>
      this.relayCounts.set(account, (this.relayCounts.get(account) ?? 0) + change);
    count(1);
    return new RelayedSocket(this.startRelay(account, fork)).on('close', () => count(-1));
  }

  private async startRelay(account: AccountId | undefined, fork: ForkRelay) {
    if (this.relayCounts.get(account)! > RELAYS_PER_ACCOUNT_MAX)
      throw new MesozooError(
        'LAUNCH_FAILED',
        `the tasks of its account have ${RELAYS_PER_ACCOUNT_MAX} connections through this agent: close some`,
      );
    const user = await new Promise<UserLookupResult | undefined>((found) =>
      account === undefined ? found(undefined) : this.users.findKnown(account, found),
    );
    if (user !== undefined && 'failure' in user)
      throw new MesozooError('LAUNCH_FAILED', user.failure);
    return fork(formatOwner(user));
  }
}
