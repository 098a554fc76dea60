/**
 * The join API, through which hosts talk to a join server: JSON in HTTPS POST requests. Every
 * method except `join` requires the host's client certificate.
 */

import { z } from 'zod';
import { accountName } from '#protocol/auth/account-name.ts';
import type { Keyring } from '#protocol/auth/keyring.ts';
import type { Login } from '#protocol/auth/logins.ts';
import type { AgentFault } from '#protocol/cluster/cluster-api.ts';
import { type HostVolumes, hostAddress, hostName } from '#protocol/cluster/host-api.ts';
import type { Secrets } from '../../config/data-directory.ts';
import type { TrustBundles } from '../model/enrollment.ts';
import { serverSchema } from '../model/registry.ts';
import { type Order, releaseSchema, reportSchema } from '../model/upgrade-record.ts';

/** A long poll returns after this time even if nothing has changed. */
export const LONG_POLL_MS = 60_000;

/** Tells a host from a copy of its disk (docs/design/hosts.md#copies). */
const claimant = z.object({ incarnation: z.string().max(64), hostname: z.string().max(253) });
export type Claimant = z.output<typeof claimant>;

export const joinApiRequests = {
  join: z.object({
    version: z.string().max(64),
    secret: z.string().max(64),
    publicKey: serverSchema.shape.publicKey,
    /**
     * The signature of `buildProofPayload`. It prevents an attacker who has read a used token and
     * the registry from posing as the host that used it.
     */
    proof: z.base64url().max(128),
    name: hostName,
    isNameExplicit: z.boolean(),
    address: hostAddress,
    portOffset: z.int().min(0).max(30_000),
    portError: z.string().max(300).optional(),
    lacksNatsServer: z.boolean().optional(),
  }),
  /**
   * Returns the host's status. With `knownDigest` it is a long poll that returns when the status
   * has changed.
   */
  status: z.object({ knownDigest: z.string().max(64).optional(), claimant: claimant.optional() }),
  /** Returns whether the host's agent is registered with the leading master. */
  agent: z.object({}),
  /** States the host's new address. Its agent must have registered with `agentIp`. */
  address: z.object({ address: hostAddress, agentIp: hostAddress }),
  /** Issues the certificates of an agent-only host. `httpsKey` is a public P-256 key in PEM. */
  renew: z.object({ httpsKey: z.string().max(256) }),
  /** Returns the caller's secrets as of a step of a rotation. */
  keyring: z.object({ step: z.string().max(64) }),
  /** Reports that the caller has applied that step. */
  rotated: z.object({ step: z.string().max(64) }),
  /** Returns a login for an account of the caller, if the caller may vouch for it. */
  vouch: z.object({
    account: z.object({ name: accountName, uid: z.int().min(0), isHuman: z.boolean() }),
    owner: z.string().max(256).optional(),
  }),
  /** Precedes each start of a host. Fails with DUPLICATE_IDENTITY if that host is running elsewhere. */
  claim: claimant,
  /** Only an operator can cancel a leave, so that no host can undo its own removal. */
  leave: z.object({ now: z.boolean(), losesVolumes: z.boolean().optional() }),
  /** Stores the host's report on an upgrade, and returns its order. */
  report: reportSchema,
  /** Returns the package of an upgrade. */
  release: releaseSchema.pick({ digest: true }),
} as const;
export type JoinApiMethod = keyof typeof joinApiRequests;
export type JoinApiRequest<Name extends JoinApiMethod> = z.output<(typeof joinApiRequests)[Name]>;

export const buildProofPayload = (secret: string) => Buffer.from(`mesozoo join ${secret}`);

export const hostStatusSchema = z.object({
  state: z.enum(['joined', 'leaving', 'left']),
  /** The host's address in the registry; null if it has given that up. */
  address: hostAddress.nullish(),
  /** Empty for a host that has left. */
  servers: z.array(serverSchema).readonly(),
  blockedReason: z.string().optional(),
  /** Changes when an upgrade has an order for the host. */
  orderId: z.string().optional(),
  /** The step of a rotation that an agent-only host has yet to apply. */
  rotationStep: z.string().optional(),
  /** The registry's version, so that a client can ignore a lagging server. */
  version: z.int(),
  digest: z.string().max(64),
});
export type HostStatus = Readonly<z.output<typeof hostStatusSchema>>;

export interface JoinApiReplies {
  join: {
    readonly clusterId: string;
    readonly id: string;
    readonly name: string;
    readonly coords: readonly number[];
    readonly masters: number;
    /** The account that the tasks of the user `local` run as. */
    readonly account: string;
    /** The host's certificate and the CA's, in PEM. */
    readonly certificate: string;
    readonly authority: string;
    readonly status: HostStatus;
  } & ({ readonly secrets: Secrets } | { readonly keyring: Keyring });
  status: HostStatus;
  agent: {
    readonly isRegistered: boolean;
    readonly tasks: number;
    readonly fault?: AgentFault | undefined;
  };
  address: object;
  renew: {
    readonly certificate: string;
    readonly httpsCertificate: string;
    readonly bundles: TrustBundles;
    readonly lifetimeMs: number;
    /** The issuer's clock. */
    readonly nowMs: number;
  };
  keyring: Keyring;
  rotated: object;
  vouch: Login;
  claim: object;
  leave: HostStatus & HostVolumes;
  report: { readonly order?: Order | undefined };
  release: { readonly base64: string };
}
