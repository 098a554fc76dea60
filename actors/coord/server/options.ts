/** Ports and options of a coord. Timeouts and limits are in ../config/. */

import type { SecretSource } from '#protocol/auth/keyring.ts';
import type { MemberId, Slot } from '#protocol/core/ids.ts';
import type { Gss, Http, Ports, Storage, Tcp, Transport } from '../../ports/actor.ts';
import type { AccessSettings } from '../api/access/coord-settings.ts';
import type { GatewaySettings } from '../api/zookeeper/config/settings.ts';
import type { ZooCfgServer } from '../api/zookeeper/config/zoo-cfg-server.ts';
import type { ProcessInfo } from '../api/zookeeper/stats/server-info.ts';
import type { CoordLimits } from '../config/limits.ts';
import type { CoordTiming } from '../config/timing.ts';
import type { Bootstrap } from '../log/identity.ts';
import type { Applied } from '../znodes/model/contract.ts';

export type CoordPorts = Ports & {
  readonly storage: Storage;
  /** A second NATS connection for large messages, so that they do not delay heartbeats. */
  readonly bulk: Transport;
  /** Absent if the ZooKeeper port is disabled. */
  readonly tcp?: Tcp;
  /** Absent if the admin and metrics endpoints are disabled. */
  readonly http?: Http;
  /** Absent if Kerberos authentication is disabled. */
  readonly gss?: Gss | undefined;
  /** Delays all input after this turn, once the turn's output is sent. Undefined in virtual time. */
  readonly pauseInput: ((durationMs: number) => void) | undefined;
};

export interface CoordOptions {
  /** Name of the cluster: the first token of every subject. */
  readonly cluster: string;
  readonly member: MemberId;
  /** The mesozoo version, for status replies. */
  readonly version?: string;
  /** Creates the cluster if the storage is empty; ignored if it already holds this cluster. */
  readonly bootstrap?: Bootstrap;
  /** That of a new cluster. It has no older release to return to, so the default is the latest. */
  readonly initialClusterVersion?: string | undefined;
  /** Data of any other cluster are refused, such as a disk from before a recovery. */
  readonly clusterId?: string | undefined;
  /** The `user:password` in the ACL of the system znodes. */
  readonly systemDigest: SecretSource;
  /** Without it, only the settings of the other coords apply. */
  readonly access?: AccessSettings | undefined;
  /** The ZooKeeper API. */
  readonly zookeeper?: {
    readonly host: string;
    readonly port: number;
    readonly settings: GatewaySettings;
    /** This member's line in zoo.cfg. */
    readonly server?: ZooCfgServer | undefined;
    readonly process: ProcessInfo;
    /** SASL user names and passwords, if any. */
    readonly saslUsers?: ReadonlyMap<string, string> | undefined;
  };
  readonly timing?: Partial<CoordTiming>;
  readonly limits?: Partial<CoordLimits>;
  /** Notified of every slot that this member applies, including slots replayed after a restart. */
  readonly observe?: { readonly applied: (slot: AppliedSlot) => void };
}

export interface AppliedSlot {
  readonly slot: Slot;
  /** An entry's bytes; a noop or a configuration as text. */
  readonly value: Uint8Array | string;
  readonly applied: readonly Applied[];
  /** Digest of the tree after the slot. */
  readonly digest: string;
}
