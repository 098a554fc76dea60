/**
 * The machines of a cluster and the invitations for more, and every change to them as a pure function. All of it is one
 * znode (roster-store.ts): an invitation is used up in the very write that enters its machine. Nothing in it is secret.
 */
import { createHash } from 'node:crypto';
import { z } from 'zod';
import { agentNameOf } from '../../../protocol/agents/agent-ids.ts';
import { machineAddress, machineName } from '../../../protocol/cluster/machine-api.ts';
import { MesozooError } from '../../../protocol/core/errors.ts';
import { limits } from '../../../protocol/core/limits.ts';

/** So long after its end an invitation is still told from one that never was. */
const INVITATION_KEPT_MS = 24 * 60 * 60 * 1000;
const COORD_MAX = 255;
const NAME_LENGTH_MAX = 32;

/** A machine with a coord or a master, as the others reach it. */
export const serverSchema = z.object({
  /** Its name and a random part: never that of another, or of a former one. */
  id: z.string(),
  address: machineAddress,
  portOffset: z.int(),
  /** Ed25519, in base64url. */
  publicKey: z.string().regex(/^[\w-]{43}$/),
});
export type Server = z.infer<typeof serverSchema>;

const machineSchema = serverSchema.extend({
  name: machineName,
  /** It has the cluster's secrets, NATS servers and a door. */
  isTrusted: z.boolean(),
  coords: z.array(z.int()),
  masters: z.int(),
  agents: z.int().default(1),
  /** Absent for the first machine. */
  joined: z.object({ atMs: z.number(), invitation: z.string() }).optional(),
  leaving: z.object({ now: z.boolean(), problem: z.string().optional() }).optional(),
});
export type Machine = z.infer<typeof machineSchema>;

const invitationSchema = z.object({
  /** SHA-256 of its secret. */
  id: z.string(),
  coord: z.boolean(),
  master: z.boolean(),
  expiresAtMs: z.number(),
  isUsed: z.boolean(),
});
export type Invitation = z.infer<typeof invitationSchema>;

export const rosterSchema = z.object({
  machines: z.array(machineSchema).default([]),
  invitations: z.array(invitationSchema).default([]),
  /** The greatest number that a coord of any machine has had. */
  coordsGiven: z.int().default(0),
  /** For good, even when all have left again. */
  hasJoined: z.boolean().default(false),
});
export type Roster = z.infer<typeof rosterSchema>;

export function invitationIdOf(secret: string): string {
  return createHash('sha256').update(secret).digest('hex');
}

export function stateOf(invitation: Invitation | undefined, nowMs: number) {
  if (invitation === undefined) return 'unknown';
  if (invitation.isUsed) return 'used';
  return nowMs < invitation.expiresAtMs ? 'open' : 'expired';
}

/** Throws TOO_MANY_REQUESTS. */
export function withInvitation(roster: Roster, invitation: Invitation, nowMs: number): Roster {
  const isOpen = (each: Invitation) => stateOf(each, nowMs) === 'open';
  const open = roster.invitations.filter(isOpen);
  if (open.length >= limits.machines)
    throw new MesozooError(
      'TOO_MANY_REQUESTS',
      `${open.length} invitations are open: use them, or wait until they are over`,
    );
  const past = roster.invitations
    .filter((each) => !isOpen(each) && nowMs < each.expiresAtMs + INVITATION_KEPT_MS)
    .slice(-limits.machines);
  return { ...roster, invitations: [...past, ...open, invitation] };
}

export interface Applicant extends Omit<Server, 'id'> {
  readonly invitation: string;
  readonly name: string;
  /** Somebody has chosen the name: it is not replaced by a free one. */
  readonly insistsOnName: boolean;
  /** Why it could not run a coord or master. */
  readonly portProblem?: string | undefined;
  /** For its id. */
  readonly random: string;
}

/**
 * With the machine entered and its invitation used up; unchanged for one that has done so before, and lost the answer.
 * Throws INVITATION_REFUSED, BAD_REQUEST, PORT_TAKEN.
 */
export function withApplicant(roster: Roster, applicant: Applicant, nowMs: number): Roster {
  const { address, portOffset, publicKey } = applicant;
  const known = machineWithKey(roster, publicKey);
  if (known?.joined?.invitation === applicant.invitation) return roster;
  const invitation = roster.invitations.find(({ id }) => id === applicant.invitation);
  const state = stateOf(invitation, nowMs);
  if (invitation === undefined || state !== 'open')
    throw new MesozooError(
      'INVITATION_REFUSED',
      `${refusals[state as keyof typeof refusals]}: get a new one with "mesozoo invite"`,
    );
  if (known !== undefined) throw refused(`this machine is ${known.name} of the cluster already`);
  if (roster.machines.length >= limits.machines)
    throw refused(`the cluster has ${limits.machines} machines, and takes no more`);
  if (invitation.coord && roster.coordsGiven >= COORD_MAX)
    throw refused(`all numbers of coords up to ${COORD_MAX} were given once`);
  const isTrusted = invitation.coord || invitation.master;
  if (isTrusted && applicant.portProblem !== undefined)
    throw new MesozooError('PORT_TAKEN', `${applicant.portProblem}. The invitation still holds`);
  const name = freeName(roster, applicant);
  const coordsGiven = roster.coordsGiven + (invitation.coord ? 1 : 0);
  const machine: Machine = {
    id: `${name}-${applicant.random}`,
    name,
    address,
    portOffset,
    publicKey,
    isTrusted,
    coords: invitation.coord ? [coordsGiven] : [],
    masters: invitation.master ? 1 : 0,
    agents: 1,
    joined: { atMs: nowMs, invitation: invitation.id },
  };
  return {
    machines: [...roster.machines, machine],
    invitations: roster.invitations.map((each) =>
      each === invitation ? { ...each, isUsed: true } : each,
    ),
    coordsGiven,
    hasJoined: true,
  };
}

const refusals = {
  unknown: 'the cluster knows no such invitation',
  used: 'another machine has used this invitation',
  expired: "this invitation is older than an hour by the cluster's clock",
} as const;

/** Machines made from one image have one host name. */
function freeName({ machines }: Roster, { name, insistsOnName }: Applicant): string {
  const taken = new Set(machines.map((machine) => machine.name));
  if (insistsOnName && taken.has(name))
    throw refused(`there is a machine ${name} already: give another --name`);
  let free = name;
  for (let number = 2; taken.has(free); number += 1)
    free = `${name.slice(0, NAME_LENGTH_MAX - `-${number}`.length)}-${number}`;
  return free;
}

/** Throws NO_MACHINE, and BAD_REQUEST where the cluster could not go on without it. */
export function withLeaving(roster: Roster, name: string, now: boolean): Roster {
  const machine = roster.machines.find((each) => each.name === name);
  if (machine === undefined)
    throw new MesozooError('NO_MACHINE', `there is no machine ${name}: see "mesozoo machines"`);
  const staying = roster.machines.filter((each) => each !== machine && !each.leaving);
  const needed = (part: string) =>
    refused(
      `no ${part} would be left without ${name}: first bring in a machine with "mesozoo invite --coord --master"`,
    );
  if (!staying.some(({ coords }) => coords.length > 0)) throw needed('coord');
  if (!staying.some(({ masters }) => masters > 0)) throw needed('master');
  return withChanged(roster, machine.id, {
    leaving: { now: now || machine.leaving?.now === true },
  });
}

export function withChanged(roster: Roster, id: string, change: Partial<Machine>): Roster {
  const machines = roster.machines.map((each) => (each.id === id ? { ...each, ...change } : each));
  return { ...roster, machines };
}

export function without(roster: Roster, id: string): Roster {
  return { ...roster, machines: roster.machines.filter((each) => each.id !== id) };
}

export function machineWithKey({ machines }: Roster, publicKey: string): Machine | undefined {
  return machines.find((each) => each.publicKey === publicKey);
}

export function serversOf({ machines }: Pick<Roster, 'machines'>): Server[] {
  return machines.filter(({ isTrusted }) => isTrusted).map((each) => serverSchema.parse(each));
}

/** The first machine calls its agents `agent-N`, the others by their id. Ids of before lack the number at their end. */
export function isAgentOf({ id }: { id: string }, isFirst: boolean, agentId: string): boolean {
  const name = /^(.+)-[0-9a-f]{16}$/.exec(agentId)?.[1] ?? agentNameOf(agentId);
  return isFirst ? /^agent-\d+$/.test(name) : name === id;
}

function refused(why: string): MesozooError {
  return new MesozooError('BAD_REQUEST', why);
}
