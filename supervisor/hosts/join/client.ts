/** The join API client of an enrolled host, and the membership status that it polls for. */
import { createHash } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { MesozooError } from '#protocol/core/errors.ts';
import type { DataDirectory } from '../../config/data-directory.ts';
import { type Enrollment, getTlsPaths } from '../model/enrollment.ts';
import { getHostPorts } from '../model/ports.ts';
import { findHostByKey, findPendingStep, listServers, type Server } from '../model/registry.ts';
import { getHostKey, getOrderId } from '../model/upgrade-record.ts';
import type { VersionedRegistry } from '../registry/store.ts';
import type { HostStatus, JoinApiMethod, JoinApiReplies, JoinApiRequest } from './api.ts';
import { callJoinServer, fingerprintServer } from './request.ts';

/** Builds the status of the host with this key. A change of `authorityId` changes the digest. */
export function buildHostStatus(
  registry: VersionedRegistry,
  publicKey: string,
  authorityId = '',
): HostStatus {
  const host = findHostByKey(registry, publicKey);
  const content = {
    state: host === undefined ? 'left' : host.leaving === undefined ? 'joined' : 'leaving',
    address: host?.hasMoved ? null : host?.address,
    servers: host === undefined ? [] : listServers(registry),
    orderId: host && getOrderId(registry.rollout, getHostKey(host)),
    ...(host?.leaving?.blockedReason !== undefined && {
      blockedReason: host.leaving.blockedReason,
    }),
    ...(host?.isTrusted === false && { rotationStep: findPendingStep(registry, host) }),
  } as const;
  const digest = createHash('sha256')
    .update(JSON.stringify(content) + authorityId)
    .digest('hex');
  return { ...content, version: registry.version, digest };
}

/** Calls the cluster's join servers with this host's client certificate. */
export class JoinApiClient {
  private readonly clientCertificate: { readonly key: string; readonly cert: string };
  private readonly enrollment: () => Enrollment;
  private serverIndex = 0;

  constructor(data: DataDirectory, enrollment: () => Enrollment) {
    const { key, cert } = getTlsPaths(data);
    this.clientCertificate = { key: readFileSync(key, 'utf8'), cert: readFileSync(cert, 'utf8') };
    this.enrollment = enrollment;
  }

  /**
   * Tries the servers in turn until one responds, and the local one only if there is no other.
   * With `options.server`, asks only that one. Rejects like `callJoinServer`.
   */
  async call<Name extends JoinApiMethod>(
    name: Name,
    request: JoinApiRequest<Name>,
    options?: Parameters<typeof callJoinServer>[3] & { readonly server?: Server },
  ): Promise<JoinApiReplies[Name]> {
    const enrollment = this.enrollment();
    const others = enrollment.servers.filter(({ id }) => id !== enrollment.id);
    const servers = options?.server ? [options.server] : others.length > 0 ? others : [enrollment];
    // Each call counts for itself, so that concurrent ones do not make each other skip a server.
    const firstIndex = this.serverIndex;
    for (let index = firstIndex; ; index += 1) {
      const server = servers[index % servers.length]!;
      const address = {
        host: server.address,
        port: getHostPorts(server).join,
        key: fingerprintServer(server),
      };
      try {
        const reply = await callJoinServer(
          { ...address, clientCertificate: this.clientCertificate },
          name,
          () => request,
          options,
        );
        // A removed host could delay its reply until after the rotation, and list itself as a server.
        if ([enrollment, ...this.enrollment().servers].some(({ id }) => id === server.id))
          return reply;
        throw new MesozooError('UNAVAILABLE', `host ${server.id} has left the cluster`);
      } catch (error) {
        const { code, definite } = error as MesozooError;
        const isRefusal = definite && code !== 'WRONG_CLUSTER_KEY' && code !== 'UNAVAILABLE';
        if (isRefusal) throw error;
        // Also after the caller's timeout, or every call would wait for the same silent server.
        if (options?.server === undefined) this.serverIndex = index + 1;
        if (options?.signal?.aborted || index + 1 - firstIndex === servers.length) throw error;
      }
    }
  }
}
