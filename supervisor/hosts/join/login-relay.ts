/**
 * Local authentication on an agent-only host. The supervisor finds the caller's account, and a join
 * server decides whether it gets a login (docs/design/access.md#hosts-that-vouch-for-accounts).
 */

import { chmodSync } from 'node:fs';
import { isTransient, MesozooError } from '#protocol/core/errors.ts';
import { PROOF_TIMEOUT_MS } from '#runtime/auth/local-auth.ts';
import { MEMBERSHIP_FILE, type Membership } from '#runtime/auth/membership.ts';
import { tryReadText } from '#runtime/basics/try-read.ts';
import { ports } from '../../cluster/cluster.ts';
import type { DataDirectory } from '../../config/data-directory.ts';
import { getHttpPort } from '../../config/http-ports.ts';
import { createUnknownUidError, findAccount } from '../../logins/accounts.ts';
import { startLoginServer } from '../../logins/login-server.ts';
import { type Enrollment, getTlsPaths } from '../model/enrollment.ts';
import { formatHostPort, formatNatsUrls, getListenAddress } from '../model/ports.ts';
import type { JoinApiClient } from './client.ts';

export interface LoginRelayDeps {
  readonly data: DataDirectory;
  readonly portOffset: number;
  /** Always defined here: only an agent-only host has a relay, and such a host has enrolled. */
  enrollment(): Enrollment | undefined;
  loadJoinClient(): Promise<JoinApiClient>;
  reportError(text: string): void;
}

/** Shorter than the caller's own timeout, so that it gets the reason for a failure. */
const RELAY_TIMEOUT_MS = PROOF_TIMEOUT_MS - 2_000;

export class LoginRelay {
  private readonly deps: LoginRelayDeps;

  constructor(deps: LoginRelayDeps) {
    this.deps = deps;
  }

  /**
   * Serves until the process exits, because tasks log in while they are being stopped. Only reports
   * a failure: the agent does not depend on this.
   */
  async open(): Promise<void> {
    this.writeMembership();
    const natsPort = ports.nats + this.deps.portOffset;
    await startLoginServer(natsPort, (uid, owner) => this.resolveLogin(uid, owner)).catch(
      (error: Error) => this.deps.reportError(`no account can log in here: ${error.message}`),
    );
  }

  /** Call this when the servers have changed. */
  writeMembership(): void {
    const { data, reportError } = this.deps;
    try {
      data.write(MEMBERSHIP_FILE, this.buildMembership());
      chmodSync(data.resolve(MEMBERSHIP_FILE), 0o644);
      // The umask may have closed the directory. Its keys have private modes of their own.
      chmodSync(data.resolve('tls'), 0o755);
    } catch (error) {
      reportError(`cannot write ${data.resolve(MEMBERSHIP_FILE)}: ${String(error)}`);
    }
  }

  private buildMembership(): Membership {
    const { data, portOffset, enrollment } = this.deps;
    const { name, address, servers } = enrollment()!;
    const { ca } = getTlsPaths(data);
    const names = servers.map((each) => `${each.id.replace(/-\w+$/, '')} (${each.address})`);
    const agentHost = process.env.MESOZOO_HTTP_HOST || getListenAddress(address);
    return {
      description: `this host, ${name}, belongs to the cluster of ${names.join(', ')}`,
      natsPort: ports.nats + portOffset,
      agentUrl: `http://${formatHostPort(agentHost, getHttpPort('agent', 1, portOffset))}`,
      url: formatNatsUrls(servers),
      ca,
      // The file exists from the join until the host leaves, unless someone has removed it. Without
      // it clients cannot verify the servers, but they still need the other fields, for example to
      // name the cluster in an error. They ignore a membership that lacks a field, so we send ''.
      caPem: tryReadText(ca) ?? '',
    };
  }

  private async resolveLogin(uid: number, owner: string | undefined) {
    const signal = AbortSignal.timeout(RELAY_TIMEOUT_MS);
    const membership = this.buildMembership();
    const account = await findAccount(uid);
    if (account === undefined) throw createUnknownUidError(uid);
    try {
      const client = await this.deps.loadJoinClient();
      return { ...(await client.call('vouch', { account, owner }, { signal })), membership };
    } catch (cause) {
      if (!(cause instanceof MesozooError)) throw cause;
      const { description } = membership;
      if (isTransient(cause))
        throw new MesozooError(
          'UNAVAILABLE',
          `${description}, which cannot log you in now (${cause.message}): try again later`,
        );
      const server = this.deps.enrollment()!.servers[0]?.address;
      throw new MesozooError(
        'AUTH_FAILED',
        `${description}, but ${cause.message}. Run the command there, or log in with: eval "$(ssh ${server} mesozoo whoami --env)"`,
      );
    }
  }
}
