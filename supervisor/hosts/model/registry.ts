/**
 * The host registry: the cluster's hosts and invitations, with a pure function for every change. It
 * is a single znode (../registry/store.ts), so one atomic write consumes an invitation and
 * registers its host. It contains no secrets.
 */
import { createHash } from 'node:crypto';
import { z } from 'zod';
import { hostAddress, hostProcesses } from '#protocol/cluster/host-api.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { limits } from '#protocol/core/limits.ts';
import { describeUpgrade, upgradeSchema } from './upgrade-record.ts';

/**
 * An expired invitation is kept this long, so that errors can distinguish it from an unknown one.
 */
const INVITATION_RETENTION_MS = 24 * 60 * 60 * 1000;
const COORD_MAX = 255;
const NAME_LENGTH_MAX = 32;

/**
 * The identity and address of a host. Hosts with a coord or master are the servers that other hosts
 * connect to.
 */
export const serverSchema = z.object({
  /** The host's name with a random suffix, so that an id is never reused. */
  id: z.string(),
  address: hostAddress,
  portOffset: z.int(),
  /** An Ed25519 key in base64url. */
  publicKey: z.string().regex(/^[\w-]{43}$/),
});
export type Server = z.infer<typeof serverSchema>;

const hostSchema = serverSchema.extend({
  ...hostProcesses.shape,
  /** A trusted host has the cluster's secrets, and runs NATS servers and a join server. */
  isTrusted: z.boolean(),
  /** On a trusted host, the account that runs its servers. */
  account: z.string().optional(),
  /** Set while an agent-only host may vouch for its accounts. Their logins are derived from it. */
  accountsNonce: z.string().optional(),
  /** The host has given up `address`, but its new one is still listed for another host. */
  hasMoved: z.boolean().optional(),
  /** Absent for the first host. */
  joined: z.object({ atMs: z.number(), invitation: z.string() }).optional(),
  leaving: z
    .object({
      now: z.boolean(),
      /** Set by `mesozoo leave --no-rotate`: the removal starts no rotation of the secrets. */
      keepsSecrets: z.boolean().optional(),
      /** Set by `mesozoo leave --lose-volumes`: the host does not wait for its volumes. */
      losesVolumes: z.boolean().optional(),
      /** Set before the first step that cannot be undone. The leave can no longer be cancelled. */
      isCommitted: z.boolean().optional(),
      blockedReason: z.string().optional(),
    })
    .optional(),
});
export type Host = z.infer<typeof hostSchema>;

const invitationSchema = z.object({
  /** The SHA-256 digest of the invitation's secret. */
  id: z.string(),
  coord: z.boolean(),
  master: z.boolean(),
  trustAccounts: z.boolean().optional(),
  expiresAtMs: z.number(),
  isUsed: z.boolean(),
});
export type Invitation = z.infer<typeof invitationSchema>;

const rotationSchema = z.object({
  /** The state and context of machines/supervisor/rotation.ts. */
  phase: z.enum(['complete', 'installing', 'switching', 'retiring']),
  context: z.object({
    id: z.string(),
    isHeld: z.boolean(),
    nextId: z.string().optional(),
  }),
  /** The ids of the hosts that have applied the phase. */
  applied: z.array(z.string()),
  /** The ids of the agent-only hosts that have missed a phase, and have not caught up. */
  stale: z.array(z.string()),
  /** Those of them that lack the secret in use. NATS refuses them. */
  lockedOut: z.array(z.string()),
});
export type Rotation = z.infer<typeof rotationSchema>;

/** Names one phase of one rotation. */
export function getRotationStep({ phase, context }: Rotation): string {
  return `${phase} ${context.id}`;
}

export const registrySchema = z.object({
  hosts: z.array(hostSchema).default([]),
  /** The first host, until its first invitation gives it a key and a place in `hosts`. */
  standalone: hostProcesses.optional(),
  invitations: z.array(invitationSchema).default([]),
  /** The highest coord number ever assigned on any host. */
  lastCoordNumber: z.int().default(0),
  /** Whether a second host has ever joined. It stays true after all have left. */
  hasJoined: z.boolean().default(false),
  /** The upgrade. The field has this name in the stored record of every release. */
  rollout: upgradeSchema.optional(),
  rotation: rotationSchema.optional(),
});
export type HostRegistry = z.infer<typeof registrySchema>;

export function hashInvitationSecret(secret: string): string {
  return createHash('sha256').update(secret).digest('hex');
}

export function getInvitationState(invitation: Invitation | undefined, nowMs: number) {
  if (invitation === undefined) return 'unknown';
  if (invitation.isUsed) return 'used';
  return nowMs < invitation.expiresAtMs ? 'open' : 'expired';
}

/** Throws QUOTA_EXCEEDED or BAD_REQUEST. */
export function addInvitation(
  registry: HostRegistry,
  invitation: Invitation,
  nowMs: number,
): HostRegistry {
  assertNoUpgrade(registry);
  const isOpen = (each: Invitation) => getInvitationState(each, nowMs) === 'open';
  const open = registry.invitations.filter(isOpen);
  if (open.length >= limits.hosts)
    throw new MesozooError(
      'QUOTA_EXCEEDED',
      `${open.length} invitations are open: use them, or wait until they expire`,
    );
  const closed = registry.invitations
    .filter((each) => !isOpen(each) && nowMs < each.expiresAtMs + INVITATION_RETENTION_MS)
    .slice(-limits.hosts);
  return { ...registry, invitations: [...closed, ...open, invitation] };
}

export interface JoinRequest extends Omit<Server, 'id'> {
  readonly invitation: string;
  readonly name: string;
  /** The user chose the name, so a conflict is an error and not resolved with a suffix. */
  readonly isNameExplicit: boolean;
  /** Why the host cannot run a coord or master, if it cannot. */
  readonly portError?: string | undefined;
  /** The host has no nats-server that is fit for routes, which a coord or master needs. */
  readonly lacksNatsServer?: boolean | undefined;
  /** The random suffix of the host's id. */
  readonly random: string;
}

/**
 * Registers the host and consumes its invitation. A repeated request from the same host changes
 * nothing. Throws JOIN_TOKEN_REJECTED, BAD_REQUEST or PORT_TAKEN.
 */
export function admitHost(
  registry: HostRegistry,
  request: JoinRequest,
  nowMs: number,
): HostRegistry {
  const { address, portOffset, publicKey } = request;
  const known = findHostByKey(registry, publicKey);
  if (known?.joined?.invitation === request.invitation) return registry;
  const invitation = registry.invitations.find(({ id }) => id === request.invitation);
  const state = getInvitationState(invitation, nowMs);
  if (invitation === undefined || state !== 'open')
    throw new MesozooError(
      'JOIN_TOKEN_REJECTED',
      `${refusals[state as keyof typeof refusals]}: get a new one with "mesozoo host invite"`,
    );
  if (known !== undefined)
    throw badRequest(`this host is already a member of the cluster, as ${known.name}`);
  assertNoUpgrade(registry);
  if (registry.hosts.length >= limits.hosts)
    throw badRequest(`the cluster has reached its limit of ${limits.hosts} hosts`);
  if (invitation.coord && registry.lastCoordNumber >= COORD_MAX)
    throw badRequest(`cannot add a coord: all numbers up to ${COORD_MAX} have been used`);
  const isTrusted = invitation.coord || invitation.master;
  if (isTrusted && request.portError !== undefined)
    throw new MesozooError('PORT_TAKEN', `${request.portError}. The join token is still valid`);
  if (isTrusted && request.lacksNatsServer)
    throw new MesozooError('MISSING_PROGRAM', 'a coord or master needs a current nats-server');
  const name = chooseName(registry, request);
  const lastCoordNumber = registry.lastCoordNumber + (invitation.coord ? 1 : 0);
  const host: Host = {
    id: `${name}-${request.random}`,
    name,
    address,
    portOffset,
    publicKey,
    isTrusted,
    ...(invitation.trustAccounts && !isTrusted && { accountsNonce: request.random }),
    coords: invitation.coord ? [lastCoordNumber] : [],
    masters: invitation.master ? 1 : 0,
    agents: 1,
    joined: { atMs: nowMs, invitation: invitation.id },
  };
  return {
    ...registry,
    hosts: [...registry.hosts, host],
    invitations: registry.invitations.map((each) =>
      each === invitation ? { ...each, isUsed: true } : each,
    ),
    lastCoordNumber,
    hasJoined: true,
  };
}

/** A host that joined with the new release would have none to roll back to. */
function assertNoUpgrade({ rollout }: HostRegistry): void {
  if (rollout !== undefined && rollout.state !== 'idle')
    throw badRequest(`no host can join, because ${describeUpgrade(rollout)}`);
}

const refusals = {
  unknown: 'the join token is unknown to the cluster, or a rotation of the secrets has revoked it',
  used: 'another host has already used this join token',
  expired: "the join token has expired (it is valid for one hour, by the cluster's clock)",
} as const;

/** Appends a number if the name is taken, since hosts cloned from one image share a host name. */
function chooseName({ hosts }: HostRegistry, { name, isNameExplicit }: JoinRequest): string {
  const taken = new Set(hosts.map((host) => host.name));
  if (isNameExplicit && taken.has(name))
    throw badRequest(`a host named ${name} already exists: choose another --name`);
  let free = name;
  for (let number = 2; taken.has(free); number += 1)
    free = `${name.slice(0, NAME_LENGTH_MAX - `-${number}`.length)}-${number}`;
  return free;
}

/** Throws NO_HOST for an unknown name, and BAD_REQUEST if no coord or no master would remain. */
export function markLeaving(
  registry: HostRegistry,
  name: string,
  { now, keepsSecrets, losesVolumes }: NonNullable<Host['leaving']>,
): HostRegistry {
  const host = requireHostNamed(registry, name);
  const staying = registry.hosts.filter((each) => each !== host && !each.leaving);
  const lastOfRole = (role: string) =>
    badRequest(
      `no ${role} would be left without ${name}: first add a host with "mesozoo host invite --coord --master"`,
    );
  if (!staying.some(({ coords }) => coords.length > 0)) throw lastOfRole('coord');
  if (!staying.some(({ masters }) => masters > 0)) throw lastOfRole('master');
  return updateHost(registry, host.id, {
    leaving: {
      ...host.leaving,
      // The host may be leaving already. A second request can hurry that, but not slow it down.
      now: now || losesVolumes === true || host.leaving?.now === true,
      losesVolumes: losesVolumes || host.leaving?.losesVolumes,
      keepsSecrets: keepsSecrets ?? host.leaving?.keepsSecrets,
    },
  });
}

/** Changes nothing unless the host is leaving. Throws NO_HOST, or BAD_REQUEST if it is too late. */
export function cancelLeave(registry: HostRegistry, name: string): HostRegistry {
  const { id, leaving } = requireHostNamed(registry, name);
  if (leaving?.isCommitted)
    throw badRequest(
      `it is too late to keep ${name}, whose removal has begun: let it leave, and then join it again with "mesozoo host invite"`,
    );
  return updateHost(registry, id, { leaving: undefined });
}

/** Changes nothing if the leave has been cancelled. */
export function updateLeave(
  registry: HostRegistry,
  id: string,
  change: Pick<NonNullable<Host['leaving']>, 'isCommitted' | 'blockedReason'>,
): HostRegistry {
  const leaving = registry.hosts.find((each) => each.id === id)?.leaving;
  return leaving ? updateHost(registry, id, { leaving: { ...leaving, ...change } }) : registry;
}

export function updateHost(
  registry: HostRegistry,
  id: string,
  change: Partial<Host>,
): HostRegistry {
  const hosts = registry.hosts.map((each) => (each.id === id ? { ...each, ...change } : each));
  return { ...registry, hosts };
}

export function removeHost(registry: HostRegistry, id: string): HostRegistry {
  return { ...registry, hosts: registry.hosts.filter((each) => each.id !== id) };
}

/** Throws NO_HOST. */
export function requireHostNamed({ hosts }: HostRegistry, name: string): Host {
  const host = hosts.find((each) => each.name === name);
  if (host !== undefined) return host;
  throw new MesozooError('NO_HOST', `there is no host ${name}: see "mesozoo host ls"`);
}

export function findHostByKey({ hosts }: HostRegistry, publicKey: string): Host | undefined {
  return hosts.find((each) => each.publicKey === publicKey);
}

/** Returns the step of a rotation that a host has yet to apply, if any. */
export function findPendingStep({ rotation }: HostRegistry, { id }: Host): string | undefined {
  if (rotation === undefined) return undefined;
  const isPending =
    rotation.phase === 'complete' ? rotation.stale.includes(id) : !rotation.applied.includes(id);
  return isPending ? getRotationStep(rotation) : undefined;
}

export function listServers({ hosts }: Pick<HostRegistry, 'hosts'>): Server[] {
  return hosts.filter(({ isTrusted }) => isTrusted).map((each) => serverSchema.parse(each));
}

function badRequest(message: string): MesozooError {
  return new MesozooError('BAD_REQUEST', message);
}
