/**
 * What is asked about the machines of a cluster (public): `mz.machine.invite`, `mz.machine.list` and `mz.machine.leave`.
 * The leading master judges who asks; a supervisor (`mesozoo up`) carries it out. Unknown fields are refused by name.
 */
import { z } from 'zod';

const nameExpected = 'expected small letters, digits and "-", at most 32, and not agent-NUMBER';
/** `agent-1` is what the first machine calls its agents. */
export const machineName = z
  .string(nameExpected)
  .regex(/^(?!agent(-\d+)?$)[a-z0-9][a-z0-9-]{0,31}$/, nameExpected);

const addressExpected = 'expected a host name or an IP address, without a port';
export const machineAddress = z
  .union([z.ipv4(), z.ipv6(), z.string().regex(/^(?=.*[a-z])[a-z0-9][a-z0-9.-]{0,252}$/i)], {
    error: addressExpected,
  })
  .refine((address) => address !== '0.0.0.0' && address !== '::', addressExpected);

/** By the last token of the subject. */
export const machineRequests = {
  invite: z.strictObject({
    coord: z.boolean().default(false).describe('The machine runs a member of the quorum too'),
    master: z.boolean().default(false).describe('The machine runs a master too'),
    address: machineAddress
      .optional()
      .describe('By which the new machine reaches the inviting one'),
  }),
  list: z.strictObject({}),
  leave: z.strictObject({
    name: machineName,
    now: z.boolean().default(false).describe('Its tasks are ended instead of being waited for'),
  }),
} as const;
export type MachineRequestName = keyof typeof machineRequests;
export type MachineRequest<Name extends MachineRequestName> = z.output<
  (typeof machineRequests)[Name]
>;

export interface MachineView {
  readonly name: string;
  readonly address: string;
  /** `away`: it has agents, and none of them answers. */
  readonly state: 'up' | 'away' | 'leaving';
  readonly coords: readonly number[];
  readonly masters: number;
  readonly agents: readonly string[];
  /** Attempts that run there. */
  readonly tasks: number;
  /** By the cluster's clock; absent for the first machine. */
  readonly joinedAtMs?: number;
  /** Why one that is leaving does not get on, beside its tasks. */
  readonly problem?: string;
}

export interface MachineReplies {
  invite: {
    /** To paste into a shell of the other machine. */
    readonly line: string;
    /** For `mesozoo join`. */
    readonly token: string;
    readonly expiresAtMs: number;
  };
  list: {
    /** Empty until somebody has invited. */
    readonly machines: readonly MachineView[];
    /** Those that can still be used. */
    readonly invitations: number;
    /** Once one has joined: where clients on other machines connect, and the PEM that they check it against. */
    readonly outside?: { readonly url: string; readonly authority: string };
  };
  /** It has begun to leave, and has left when the list has it no more. */
  leave: Record<string, never>;
}
