/**
 * Keeps the certificates and CA bundles in `tls/` current. A host with the cluster's secrets issues
 * its own certificate; an agent-only host asks a join server (docs/design/hosts.md#certificates).
 */
import { createPublicKey } from 'node:crypto';
import { existsSync } from 'node:fs';
import { isIP } from 'node:net';
import { MesozooError } from '#protocol/core/errors.ts';
import {
  generateHttpsKey,
  getCheckIntervalMs,
  isRenewalDue,
  readCertificate,
  readLifetimeMs,
} from '#runtime/net/tls/renewal.ts';
import type { Cluster } from '../cluster/cluster.ts';
import type { DataDirectory, Secrets } from '../config/data-directory.ts';
import { Reconciler } from '../core/reconciler.ts';
import type { JoinApiClient } from './join/client.ts';
import {
  type Enrollment,
  getTlsPaths,
  HOST_CERTIFICATE,
  HTTPS_IDENTITY,
  loadOrCreateKey,
  writeTrustBundles,
} from './model/enrollment.ts';

const DOUBTFUL_RENEWAL_MS = 30_000;

export interface CertificateRenewerDeps {
  readonly data: DataDirectory;
  readonly cluster: Pick<Cluster, 'configureNats'>;
  readonly signal: AbortSignal;
  /** Whether an HTTP port may leave loopback even on a standalone host. */
  readonly exposesHttp: boolean;
  secrets(): Secrets | undefined;
  enrollment(): Enrollment | undefined;
  loadJoinClient(): Promise<Pick<JoinApiClient, 'call'>>;
  reportError(text: string): void;
}

export class CertificateRenewer {
  private readonly deps: CertificateRenewerDeps;
  private readonly reconciler: Reconciler;
  /** On an agent-only host, the join server's setting replaces the local one. */
  private lifetimeMs = readLifetimeMs();
  /**
   * The expiry by this host's clock, which may differ from the issuer's. It stays undefined on a
   * standalone host, which has no enrollment and no certificate of its own.
   */
  private expiryMs: number | undefined;
  /** The monotonic time from which the certificates are renewed, whatever their expiry. */
  private renewAtMs = Infinity;
  private writtenAuthorityId: string | undefined;
  private timer: NodeJS.Timeout | undefined;

  /** Throws BAD_ARGUMENT for an invalid lifetime. */
  constructor(deps: CertificateRenewerDeps) {
    this.deps = deps;
    this.reconciler = new Reconciler(
      () => this.reconcile(),
      (text) => deps.reportError(`cannot renew this host's certificates: ${text}`),
    );
    deps.signal.addEventListener('abort', () => this.reconciler.stop());
  }

  /** Resolves when the files that the children need exist, even if the cluster is unreachable. */
  async prepare(): Promise<void> {
    const { data, secrets, enrollment } = this.deps;
    if (secrets() !== undefined) return this.renew();
    const hasIdentity = () => existsSync(data.resolve(HTTPS_IDENTITY));
    if (!hasIdentity()) await this.renew();
    if (hasIdentity()) return;
    // This agent-only host has no HTTPS certificate yet, and no join server has issued one. Its
    // agent needs the file to start, so we sign one ourselves until a renewal succeeds. No client
    // trusts it, but file transfers work with it, because they pin its key.
    const { CertificateAuthority } = await import('#runtime/net/tls/authority.ts');
    const { publicKey, pem } = generateHttpsKey();
    const authority = new CertificateAuthority(enrollment()!.hostSecret!);
    const certificate = await authority.issueHttps('agents', publicKey, []);
    if (!hasIdentity()) data.writeText(HTTPS_IDENTITY, certificate + pem);
  }

  /** Resolves after one attempt. A failed attempt is repeated in the background. */
  renew(): Promise<void> {
    return this.reconciler.run();
  }

  /** Like `renew`, but rejects with UNAVAILABLE if the attempt fails. */
  async renewOrReject(): Promise<void> {
    await this.renew();
    if (this.reconciler.hasFailed)
      throw new MesozooError('UNAVAILABLE', "this host's certificates are not renewed yet");
  }

  private async reconcile(): Promise<void> {
    clearInterval(this.timer);
    const secrets = this.deps.secrets();
    await (secrets === undefined ? this.request() : this.issue(secrets));
    const { expiryMs, lifetimeMs } = this;
    if (expiryMs === undefined) return;
    this.timer = setInterval(() => {
      if (isRenewalDue(expiryMs, lifetimeMs) || performance.now() > this.renewAtMs)
        void this.renew();
    }, getCheckIntervalMs(lifetimeMs)).unref();
  }

  private async issue(secrets: Secrets): Promise<void> {
    const { data, cluster, exposesHttp } = this.deps;
    const local = this.deps.enrollment();
    if (local === undefined && !exposesHttp) return;
    const { loadAuthority, buildTrustBundles } = await import('./join/authority.ts');
    const authority = loadAuthority(secrets);
    if (authority.id !== this.writtenAuthorityId)
      writeTrustBundles(data, await buildTrustBundles(authority));
    this.writtenAuthorityId = authority.id;
    if (local === undefined) return;
    const path = getTlsPaths(data).cert;
    const old = readCertificate(path);
    if (
      !old ||
      !authority.hasIssued(old) ||
      !(isIP(local.address) ? old.checkIP(local.address) : old.checkHost(local.address)) ||
      isRenewalDue(old.validToDate.getTime(), this.lifetimeMs)
    ) {
      const publicKey = createPublicKey(loadOrCreateKey(data));
      const request = { name: local.id, publicKey, serverAddress: local.address };
      data.writeText(HOST_CERTIFICATE, await authority.issue(request));
    }
    const current = readCertificate(path);
    this.expiryMs = current?.validToDate.getTime() ?? 0;
    // The certificate keeps its path, so only a new revision makes the NATS servers reload it.
    if (local.servers.length > 0)
      await cluster.configureNats('certificates', {
        revision: `${authority.id} ${current?.serialNumber}`,
      });
  }

  private async request(): Promise<void> {
    const { data, signal, loadJoinClient, reportError } = this.deps;
    const { publicKey, pem } = generateHttpsKey();
    const httpsKey = publicKey.export({ type: 'spki', format: 'pem' }) as string;
    const reply = await (await loadJoinClient()).call('renew', { httpsKey }, { signal });
    writeTrustBundles(data, reply.bundles);
    data.writeText(HOST_CERTIFICATE, reply.certificate);
    data.writeText(HTTPS_IDENTITY, reply.httpsCertificate + pem);
    this.lifetimeMs = reply.lifetimeMs;
    this.expiryMs = Date.now() + reply.lifetimeMs;
    // If the clocks are far apart, the issuer's may be the wrong one. Our certificates have then
    // expired, or are not valid yet, and would stay so for weeks after its correction. So we ask
    // again until the clocks agree.
    const wasDoubtful = this.renewAtMs < Infinity;
    const isDoubtful = isRenewalDue(reply.nowMs + reply.lifetimeMs, reply.lifetimeMs);
    this.renewAtMs = isDoubtful ? performance.now() + DOUBTFUL_RENEWAL_MS : Infinity;
    if (!wasDoubtful && Date.now() - reply.nowMs > reply.lifetimeMs / 2)
      reportError(
        `this host's clock is so far ahead of the cluster's (${new Date(reply.nowMs).toISOString()}) that certificates may appear expired: set the clock`,
      );
  }
}
