/**
 * Host management (public API): `mz.host.invite`, `trust`, `list`, `leave` and `rotate`. The
 * leading master authorizes a request, and a supervisor (`mesozoo up`) executes it.
 */
import { z } from 'zod';
import {
  auditSettings,
  defineEndpoint,
  type EndpointReplies,
  replyType,
  requestSchemas,
} from '../core/endpoint.ts';
import type { VolumeView } from './volume-api.ts';

const nameExpected = 'expected at most 32 lowercase letters, digits and "-", and not agent-NUMBER';
/** Names such as `agent-1` are reserved for the agents of the first host. */
export const hostName = z
  .string(nameExpected)
  .regex(/^(?!agent(-\d+)?$)[a-z0-9][a-z0-9-]{0,31}$/, nameExpected);

const addressExpected = 'expected a host name or an IP address, without a port';
export const hostAddress = z
  .union([z.ipv4(), z.ipv6(), z.string().regex(/^(?=.*[a-z])[a-z0-9][a-z0-9.-]{0,252}$/i)], {
    error: addressExpected,
  })
  .refine((address) => address !== '0.0.0.0' && address !== '::', addressExpected);

/** What runs on a host, as the supervisors write it to the host registry. */
export const hostProcesses = z.object({
  name: hostName,
  address: hostAddress,
  coords: z.array(z.int()),
  masters: z.int(),
  agents: z.int().max(1000).default(1),
});
export type HostProcesses = z.output<typeof hostProcesses>;

export const hostEndpoints = {
  'host.invite': defineEndpoint({
    description:
      'Creates a join token for one host, valid for an hour. While the first request is still packing the files for the new host, it fails after 90 s with UNAVAILABLE and `missing: "package"`: repeat it.',
    request: z.strictObject({
      coord: z.boolean().default(false).describe('The new host also runs a coord'),
      master: z.boolean().default(false).describe('The new host also runs a master'),
      trustAccounts: z.boolean().optional().describe('As for `host.trust`'),
      address: hostAddress
        .optional()
        .describe('The address at which the new host reaches the inviting host'),
    }),
    reply: replyType<{
      /** The join command, to paste into a shell on the new host. */
      readonly command: string;
      /** For `mesozoo join`. */
      readonly token: string;
      readonly expiresAtMs: number;
      /** For people: a risk of adding a host, and its remedy. */
      readonly warning?: string;
    }>(),
    permission: 'operator',
    audit: auditSettings,
    webUi: false,
  }),
  'host.trust': defineEndpoint({
    description: 'Lets a joined host vouch for its accounts, or ends that with all its logins.',
    request: z.strictObject({
      name: hostName,
      trustAccounts: z
        .boolean()
        .describe('Its accounts need no password; root there can act as any ordinary user'),
    }),
    reply: replyType<Record<string, never>>(),
    permission: 'operator',
    audit: ({ name, trustAccounts }) => auditSettings({ name, trustAccounts: `${trustAccounts}` }),
    webUi: false,
  }),
  'host.list': defineEndpoint({
    description: 'Lists the hosts of the cluster and their processes.',
    request: z.strictObject({}),
    reply: replyType<{
      readonly hosts: readonly HostView[];
      /** The number of join tokens that are still valid. */
      readonly invitations: number;
      /**
       * Set once a host has joined: the URL for remote clients, and the CA certificate (PEM) to
       * verify it.
       */
      readonly outside?: { readonly url: string; readonly authority: string };
      /** Absent if the secrets were never rotated. */
      readonly rotation?: RotationView;
    }>(),
    permission: 'user',
    audit: 'none',
    webUi: false,
  }),
  'host.leave': defineEndpoint({
    description:
      'Decommissions a host once it has no volumes and its tasks have ended, and revokes its key.',
    request: z.strictObject({
      name: hostName,
      now: z.boolean().default(false).describe('Kill its tasks instead of waiting for them'),
      rotate: z
        .boolean()
        .default(true)
        .describe("Rotate the cluster's secrets if the host had them"),
      loseVolumes: z
        .boolean()
        .optional()
        .describe('Give up its volumes instead of waiting until they are moved; implies `now`'),
      cancel: z.boolean().optional().describe('Keep the host, if its removal has not begun'),
    }),
    /** Decommissioning has started. It is complete when `host.list` no longer shows the host. */
    reply: replyType<HostVolumes>(),
    permission: 'operator',
    audit: auditSettings,
    webUi: false,
  }),
  'host.rotate': defineEndpoint({
    description: "Replaces the cluster's secrets, CAs and passwords, or continues doing so.",
    request: z.strictObject({
      prepare: z
        .boolean()
        .default(false)
        .describe('Stop when all hosts accept the new CAs and logins'),
    }),
    /** The rotation has started. `host.list` shows its progress. */
    reply: replyType<Record<string, never>>(),
    permission: 'operator',
    audit: auditSettings,
    webUi: false,
  }),
};

export const hostRequests = requestSchemas(hostEndpoints);
export type HostReplies = EndpointReplies<typeof hostEndpoints>;
export type HostRequestName = keyof typeof hostRequests;
export type HostRequest<Name extends HostRequestName> = z.output<(typeof hostRequests)[Name]>;

/** The volumes of a leaving host that it waits for, or with `loseVolumes` gives up. */
export interface HostVolumes {
  readonly volumes?: readonly VolumeView[];
  /** A host that stays and has a reachable agent, as a suggestion for `volume.move`. */
  readonly targetHost?: string | undefined;
}

export interface RotationView {
  readonly phase: 'installing' | 'prepared' | 'switching' | 'retiring' | 'complete';
  /** The names of the hosts that have not applied the phase. */
  readonly waitingFor: readonly string[];
  /** The agent-only hosts that were away, and have not caught up. */
  readonly stale: readonly string[];
}

/** The states of machines/scheduling/host.ts. */
export type HostCondition = 'awaited' | 'up' | 'unhealthy' | 'down' | 'drained' | 'leaving';

/** A host in the leading master's list. */
export type HostSummary = HostView & Required<Pick<HostView, 'condition' | 'total' | 'available'>>;

export interface HostView {
  readonly name: string;
  readonly address: string;
  /** `away`: the host has agents, but none of them is reachable. */
  readonly state: 'up' | 'away' | 'leaving';
  /** More precise than `state`. The leading master adds this and the resources to a supervisor's reply. */
  readonly condition?: HostCondition;
  /** As its agents last stated them. Memory is in MiB. */
  readonly total?: Readonly<Record<'cpus' | 'mem' | 'gpus', number>>;
  /** What is not allocated on its connected agents. */
  readonly available?: Readonly<Record<'cpus' | 'mem' | 'gpus', number>>;
  /** Set while an agent is down that is not drained. The texts are for people. */
  readonly outage?: {
    readonly summary: string;
    readonly remedy: string;
    readonly sinceMs?: number | undefined;
  };
  readonly coords: readonly number[];
  readonly masters: number;
  readonly agents: readonly string[];
  /** The number of attempts running on the host. */
  readonly tasks: number;
  /** By the cluster's clock. Absent for the first host. */
  readonly joinedAtMs?: number;
  /** Whether its accounts log in without a password, as they always do beside a coord or master. */
  readonly trustAccounts?: boolean;
  /** Why decommissioning is blocked, other than by running tasks. */
  readonly problem?: string;
}

/** The message of the UNAVAILABLE error for a host request that no supervisor listens for. */
export const NO_SUPERVISOR =
  'no supervisor is running: only a cluster started with "mesozoo up" can manage hosts and rotate secrets, and not with --nats';
