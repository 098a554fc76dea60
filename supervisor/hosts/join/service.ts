/**
 * Issues invitations and admits hosts. It implements the join API, and runs on every host with a
 * coord or master.
 */

import { createPublicKey, type KeyObject, randomBytes, verify } from 'node:crypto';
import { once } from 'node:events';
import { readFile } from 'node:fs/promises';
import type { Server as NetServer } from 'node:net';
import type { HostReplies, HostRequest } from '#protocol/cluster/host-api.ts';
import { formatJoinToken } from '#protocol/cluster/join-token.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { limits } from '#protocol/core/limits.ts';
import { tryRead } from '#runtime/basics/try-read.ts';
import type { Connection } from '#runtime/nats/client-connection.ts';
import type { CertificateAuthority } from '#runtime/net/tls/authority.ts';
import { decodePublicKey } from '#runtime/net/tls/host-key.ts';
import { readLifetimeMs } from '#runtime/net/tls/renewal.ts';
import { releaseVersion } from '#runtime/process/version.ts';
import type { DataDirectory, Secrets } from '../../config/data-directory.ts';
import type { Reporter } from '../../core/reporter.ts';
import { InstallFiles } from '../../install/install-files.ts';
import { getPackagePath } from '../../install/releases.ts';
import type { LoginManager } from '../../logins/login-manager.ts';
import { claimAddress } from '../address/claim.ts';
import { getLocalAccount, loadOrCreateKey, readEnrollment } from '../model/enrollment.ts';
import { getHostPorts, getListenAddress } from '../model/ports.ts';
import {
  addInvitation,
  admitHost,
  findHostByKey,
  getInvitationState,
  type Host,
  type HostRegistry,
  hashInvitationSecret,
  markLeaving,
  type Server,
} from '../model/registry.ts';
import { getHostKey } from '../model/upgrade-record.ts';
import {
  describeVolumes,
  fetchAgents,
  filterOnHost,
  isReachable,
} from '../registry/decommission.ts';
import type { HostRegistryStore, VersionedRegistry } from '../registry/store.ts';
import { hasRotatedSince } from '../rotation/progress.ts';
import { getKeyringOfHost, type Rotator } from '../rotation/rotator.ts';
import {
  buildProofPayload,
  type JoinApiReplies,
  type JoinApiRequest,
  LONG_POLL_MS,
} from './api.ts';
import { buildTrustBundles, loadAuthority } from './authority.ts';
import { ClaimArbiter } from './claim-arbiter.ts';
import { buildHostStatus } from './client.ts';
import { fingerprintServer } from './request.ts';
import { type Caller, createJoinServer, type JoinApiHandlers } from './server.ts';

export interface JoinServiceDeps {
  readonly data: DataDirectory;
  readonly reporter: Reporter;
  readonly rotator: Rotator;
  readonly logins: Pick<LoginManager, 'vouch'>;
  readonly connection: Connection;
  readonly store: HostRegistryStore;
  secrets(): Secrets;
  /** Returns the latest known registry. */
  registry(): VersionedRegistry;
  /** Resolves when a newer registry is known; rejects when `signal` aborts. */
  whenChanged(signal: AbortSignal): Promise<unknown>;
  /** Resolves when this host's configuration reflects the registry. */
  applyRegistry(registry: VersionedRegistry): Promise<void>;
}

export class JoinService {
  private readonly deps: JoinServiceDeps;
  private readonly files: InstallFiles;
  private readonly arbiter: ClaimArbiter;
  private listener: { readonly host: string; readonly server: NetServer } | undefined;

  constructor(deps: JoinServiceDeps) {
    this.deps = deps;
    this.arbiter = new ClaimArbiter(deps.data, deps.connection);
    this.files = new InstallFiles(deps.data.resolve('install'));
  }

  get authority(): CertificateAuthority {
    return loadAuthority(this.deps.secrets());
  }

  /**
   * Starts the join server, unless it already listens on the right address. Rejects with
   * PORT_TAKEN.
   */
  async open(localServer: Server): Promise<void> {
    const [host, port] = [getListenAddress(localServer.address), getHostPorts(localServer).join];
    if (this.listener?.host === host) return;
    this.close();
    const { authority } = this;
    const hostKey = loadOrCreateKey(this.deps.data);
    const secure = createJoinServer(
      {
        key: hostKey.export({ type: 'pkcs8', format: 'pem' }) as string,
        cert: await authority.issue({
          name: 'join-server',
          publicKey: createPublicKey(hostKey),
          // Clients pin the key and ignore the rest.
          lifetimeMs: Number.POSITIVE_INFINITY,
        }),
      },
      this.createHandlers(),
      (error) => this.deps.reporter.warn(error.stack ?? error.message),
      (key) => findHostByKey(this.deps.registry(), key) !== undefined,
    );
    const server = this.files.multiplex(secure, (id) => this.lookUpInvitationState(id));
    await once(server.listen(port, host), 'listening').catch((cause: NodeJS.ErrnoException) => {
      throw new MesozooError(
        'PORT_TAKEN',
        `the join server cannot listen on port ${port} (${cause.code}): stop the process that uses it`,
        { cause },
      );
    });
    // A failed accept affects only that client.
    server.on('error', () => undefined);
    this.listener = { host, server };
  }

  close(): void {
    this.listener?.server.close();
    this.listener = undefined;
  }

  async invite(
    { coord, master, trustAccounts }: HostRequest<'invite'>,
    localServer: Server,
    host: string,
    timeout: AbortSignal,
  ): Promise<HostReplies['invite']> {
    const { store, applyRegistry } = this.deps;
    const before = await store.read();
    const secret = randomBytes(16).toString('base64url');
    const port = getHostPorts(localServer).join;
    const token = formatJoinToken({ secret, key: fingerprintServer(localServer), host, port });
    const command = await this.files.createJoinCommand(
      { host, port, token, invitationId: hashInvitationSecret(secret) },
      timeout,
    );
    const nowMs = await store.readClusterTimeMs();
    const expiresAtMs = nowMs + limits.joinTokenMs;
    const invitation = {
      id: hashInvitationSecret(secret),
      coord,
      master,
      trustAccounts,
      expiresAtMs,
      isUsed: false,
    };
    const hasInvitation = ({ invitations }: HostRegistry) =>
      invitations.some(({ id }) => id === invitation.id);
    await applyRegistry(
      await store.update((registry) => {
        // The caller may have logged in with a secret that is refused by now.
        if (hasRotatedSince(before, registry))
          throw new MesozooError(
            'BAD_REQUEST',
            'no join token was issued, because the secrets were rotated meanwhile: repeat the command',
          );
        return hasInvitation(registry) ? registry : addInvitation(registry, invitation, nowMs);
      }),
    );
    return { command, token, expiresAtMs };
  }

  private async lookUpInvitationState(id: string) {
    const invitation = this.deps.registry().invitations.find((each) => each.id === id);
    const state = getInvitationState(invitation, Date.now());
    // The local clock may be ahead, so an expiry is confirmed with the cluster's clock, which costs
    // a write. If the local clock is behind, `join` still rejects the invitation.
    return state === 'expired'
      ? getInvitationState(invitation, await this.deps.store.readClusterTimeMs())
      : state;
  }

  private createHandlers(): JoinApiHandlers {
    const { store, connection, applyRegistry, registry, rotator } = this.deps;
    return {
      join: (request, caller) => this.join(request, caller),
      status: (request, caller) => this.pollStatus(request, caller),
      claim: async (claimant, caller) => {
        await this.arbiter.claim(requireHost(registry(), caller), {
          ...claimant,
          ip: caller.address,
        });
        return {};
      },
      agent: async (_, caller) => {
        const agents = filterOnHost(requireHost(registry(), caller), await fetchAgents(connection));
        const tasks = agents.reduce((sum, { attempts }) => sum + attempts, 0);
        return {
          isRegistered: agents.some(isReachable),
          tasks,
          fault: agents.find(isReachable)?.fault,
        };
      },
      address: async (request, caller) => {
        const claim = { ...request, host: requireHost(registry(), caller), source: caller.address };
        await applyRegistry(await claimAddress(store, await fetchAgents(connection), claim));
        return {};
      },
      renew: ({ httpsKey }, caller) => this.renew(requireHost(registry(), caller), httpsKey),
      report: async (report, caller) => ({
        order: await store.report(getHostKey(requireHost(registry(), caller)), report),
      }),
      release: async ({ digest }, caller) => {
        requireHost(registry(), caller);
        const base64 = await readFile(getPackagePath(this.deps.data, digest), 'base64').catch(
          () => {
            // With this code, the client asks the next server.
            throw new MesozooError('UNAVAILABLE', 'no reachable host has the package');
          },
        );
        return { base64 };
      },
      keyring: async ({ step }, caller) =>
        rotator.serveKeyring(requireHost(registry(), caller), step),
      rotated: ({ step }, caller) =>
        rotator.acknowledge(requireHost(registry(), caller), step).then(() => ({})),
      vouch: async ({ account, owner }, caller) =>
        this.deps.logins.vouch(requireHost(registry(), caller), account, owner),
      leave: async (options, caller) => {
        const key = requireKey(caller);
        const known = findHostByKey(registry(), key);
        const volumes = known && (await describeVolumes(connection, registry(), known));
        const changed = await store.update((current) => {
          const host = findHostByKey(current, key);
          // The host has been removed already, for example before a repeated request. The status
          // that we return tells it so.
          return host === undefined ? current : markLeaving(current, host.name, options);
        });
        await applyRegistry(changed);
        return { ...buildHostStatus(changed, key), ...volumes };
      },
    };
  }

  private async pollStatus({ knownDigest, claimant }: JoinApiRequest<'status'>, caller: Caller) {
    const { registry, whenChanged } = this.deps;
    const key = requireKey(caller);
    if (claimant && findHostByKey(registry(), key))
      this.arbiter.record(key, { ...claimant, ip: caller.address });
    // Another machine may start with this host's key. The arbiter then ends this long poll early,
    // to see whether the caller is still running and polls again.
    const challenged = new AbortController();
    void this.arbiter.whenChallenged(key, caller.signal).then(() => challenged.abort());
    const signal = AbortSignal.any([
      caller.signal,
      challenged.signal,
      AbortSignal.timeout(LONG_POLL_MS),
    ]);
    const getStatus = () => buildHostStatus(registry(), key, this.authority.id);
    while (!signal.aborted && getStatus().digest === knownDigest)
      await whenChanged(signal).catch(() => undefined);
    return getStatus();
  }

  private async renew(host: Host, httpsKey: string): Promise<JoinApiReplies['renew']> {
    const { authority } = this;
    const key = parseHttpsKey(httpsKey);
    return {
      certificate: await authority.issue({
        name: host.id,
        publicKey: decodePublicKey(host.publicKey),
      }),
      httpsCertificate: await authority.issueHttps(
        'agents',
        key,
        // The host has given up its listed address, and its new one is not accepted yet.
        host.hasMoved ? [] : [host.address],
      ),
      bundles: await buildTrustBundles(authority),
      lifetimeMs: readLifetimeMs(),
      nowMs: Date.now(),
    };
  }

  private async join(
    request: JoinApiRequest<'join'>,
    caller: Caller,
  ): Promise<JoinApiReplies['join']> {
    const { store, secrets, reporter, data, applyRegistry } = this.deps;
    const { secret, proof, version: hostVersion, ...joinRequest } = request;
    const publicKey = decodePublicKey(joinRequest.publicKey);
    if (!verify(null, buildProofPayload(secret), publicKey, Buffer.from(proof, 'base64url')))
      throw new MesozooError(
        'AUTH_FAILED',
        'the join request is not signed with its own public key',
      );
    if (hostVersion !== releaseVersion)
      throw new MesozooError(
        'BAD_REQUEST',
        `the cluster runs mesozoo ${releaseVersion}, but this host runs ${JSON.stringify(hostVersion)}: run the whole join command from "mesozoo host invite", which installs the right version`,
      );
    const admission = {
      ...joinRequest,
      invitation: hashInvitationSecret(secret),
      random: randomBytes(3).toString('hex'),
    };
    // A dry run, because reading the cluster's clock is a write to the quorum, which a request
    // without a valid invitation must not cause. At time 0 no invitation has expired, so only the
    // real run below checks that.
    admitHost(await store.read(), admission, 0);
    const nowMs = await store.readClusterTimeMs();
    const registry = await store.update((current) => admitHost(current, admission, nowMs));
    const { id, name, coords, masters, isTrusted, address } = requireHost(registry, joinRequest);
    await applyRegistry(registry);
    reporter.success('joined', `${name}, from ${caller.address}`);
    const serverAddress = isTrusted ? address : undefined;
    return {
      clusterId: data.openCluster(undefined).clusterId,
      id,
      name,
      coords,
      masters,
      account: getLocalAccount(readEnrollment(data)),
      certificate: await this.authority.issue({ name: id, publicKey, serverAddress }),
      authority: await this.authority.certificate(),
      status: buildHostStatus(registry, joinRequest.publicKey),
      ...(isTrusted
        ? { secrets: secrets() }
        : { keyring: getKeyringOfHost(secrets(), { id, isTrusted }) }),
    };
  }
}

function parseHttpsKey(pem: string): KeyObject {
  const key = tryRead(() => createPublicKey(pem));
  if (key?.asymmetricKeyDetails?.namedCurve === 'prime256v1') return key;
  throw new MesozooError('BAD_REQUEST', 'httpsKey: expected a public P-256 key in PEM');
}

function requireKey({ publicKey }: Pick<Caller, 'publicKey'>): string {
  if (publicKey !== undefined) return publicKey;
  throw new MesozooError('AUTH_FAILED', 'this request requires the client certificate of a host');
}

function requireHost(registry: HostRegistry, caller: Pick<Caller, 'publicKey'>): Host {
  const host = findHostByKey(registry, requireKey(caller));
  if (host !== undefined) return host;
  throw new MesozooError('NO_HOST', 'this host is not a member of the cluster');
}
