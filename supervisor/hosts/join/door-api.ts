/** What machines say at a door, as JSON in POSTs over TLS. All but `join` are asked with the machine's certificate. */
import { z } from 'zod';
import { machineAddress, machineName } from '../../../protocol/cluster/machine-api.ts';
import type { Secrets } from '../../config/data-directory.ts';
import { type Server, serverSchema } from '../registry/roster.ts';

/** A question that waits for news is answered after so long without any. */
export const NEWS_WAIT_MS = 60_000;

export const doorRequests = {
  join: z.object({
    version: z.string().max(64),
    secret: z.string().max(64),
    publicKey: serverSchema.shape.publicKey,
    /** `proofText`, signed: who has only read a used token and the tree is not taken for the machine that used it. */
    proof: z.base64url().max(128),
    name: machineName,
    insistsOnName: z.boolean(),
    address: machineAddress,
    portOffset: z.int().min(0).max(30_000),
    portProblem: z.string().max(300).optional(),
  }),
  /** With `known`, the digest of a standing, it is answered when that has changed. */
  standing: z.object({ known: z.string().max(64).optional() }),
  /** Whether the leading master has the agent of this machine. */
  agent: z.object({}),
  leave: z.object({ now: z.boolean() }),
} as const;
export type DoorRequestName = keyof typeof doorRequests;
export type DoorRequest<Name extends DoorRequestName> = z.output<(typeof doorRequests)[Name]>;

export const proofText = (secret: string) => Buffer.from(`mesozoo join ${secret}`);

export interface Standing {
  readonly state: 'joined' | 'leaving' | 'left';
  /** None for one that has left. */
  readonly servers: readonly Server[];
  readonly problem?: string;
  /** Of the roster: a door that is behind says nothing new. */
  readonly version: number;
  readonly digest: string;
}

export interface DoorReplies {
  join: {
    readonly clusterId: string;
    readonly id: string;
    readonly name: string;
    readonly coords: readonly number[];
    readonly masters: number;
    /** That the tasks of `local` run as. */
    readonly account: string;
    /** In PEM: the machine's, and the authority's. */
    readonly certificate: string;
    readonly authority: string;
    readonly standing: Standing;
  } & ({ readonly secrets: Secrets } | { readonly machineSecret: string });
  standing: Standing;
  agent: { readonly isRegistered: boolean; readonly tasks: number };
  leave: Standing;
}
