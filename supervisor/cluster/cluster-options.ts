/** What a `Cluster` runs on this host. */

import type { Inspection } from '#actors/ports/inspection.ts';
import type { ClusterRecord, DataDirectory, Secrets } from '../config/data-directory.ts';
import type { ExternalNats } from '../config/external-nats.ts';
import type { ZooCfgFile } from '../config/zoo-cfg-file.ts';
import type { NatsServer } from '../nats/nats-server.ts';
import type { ServerLogins } from '../nats/server-logins.ts';

export interface ClusterOptions {
  readonly data: DataDirectory;
  readonly record: ClusterRecord;
  /** The coords to run, if they differ from those that bootstrapped the cluster. */
  readonly coords?: readonly number[];
  /** Undefined on an agent-only host, whose credentials are in `env`. */
  readonly secrets: Secrets | undefined;
  /** Used instead of the roles' passwords in `secrets`. */
  readonly serverLogins?: ServerLogins | undefined;
  /** The name of this host, if it has joined the cluster. */
  readonly joinedAs?: string | undefined;
  readonly masters: number;
  /**
   * Lets master-1 win the first election: users configure clients with its port, and not every
   * client follows redirects.
   */
  readonly prefersFirstMaster?: boolean;
  readonly agents: number;
  readonly portOffset: number;
  /** Overrides the default port plus offset. */
  readonly natsPort?: number;
  /** Overrides the default port plus offset. 0 disables the DNS server. */
  readonly dnsPort?: number | undefined;
  /** One port range (`31000-32000`) for all agents or one for each, instead of the default shares. */
  readonly taskPorts?: string | readonly string[] | undefined;
  /** A nats-server to run, or the URL of an external one. */
  readonly nats: { readonly server: NatsServer } | { readonly url: string };
  /** The logins for an external server. */
  readonly external?: ExternalNats | undefined;
  /** Returns the NATS URL for one coord, if it differs from `natsUrl`. */
  readonly getCoordNatsUrl?: (member: number) => string;
  /** Without a zoo.cfg, the coords use permissive defaults for ZooKeeper clients. */
  readonly zooCfg?: ZooCfgFile;
  /**
   * Called at every start of a master or agent, with its HTTP port. The result overrides the
   * default arguments.
   */
  readonly getExtraArguments?: (kind: 'master' | 'agent', port: number) => readonly string[];
  /** Like `getExtraArguments`, by the name of a coord, master or agent. */
  readonly prepareStart?: ((name: string) => readonly string[]) | undefined;
  readonly logLevel?: string;
  /** Receives the statecharts of the children. */
  readonly inspection?: Inspection;
  /** The environment of coords, masters and agents; not of nats-server. */
  readonly env?: Readonly<Record<string, string>>;
}
