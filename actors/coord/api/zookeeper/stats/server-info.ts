/** The parts of a `ServerReport` that the gateway gets from the process and from the coord. */
import type { SingleMetric } from '#actors/shared/prometheus.ts';
import type { MemberId } from '#protocol/core/ids.ts';
import type { MemberReport, ServerReport } from './report.ts';

/** Information about the operating-system process. */
export interface ProcessInfo {
  readonly version: string;
  readonly builtOn: string;
  readonly dataDirectory: string;
  readonly environment: readonly (readonly [name: string, value: string])[];
  /** The text of zoo.cfg, or empty without one. */
  readonly initialConfiguration: string;
  openFiles(): number;
  /** Resource usage of the process, under Prometheus' standard names. */
  series(): readonly SingleMetric[];
  readonly openFilesMax: number;
}

/** A peer's status, judged by its recent messages. */
export type PeerStatus = Pick<MemberReport, 'isConnected' | 'isSynced'>;

/** Information from the coord's consensus layer. */
export interface MemberInfo {
  readonly role: string;
  readonly leader: MemberId | undefined;
  /**
   * True until everything committed before this coord started has been applied. Clients wait until
   * then.
   */
  readonly isCatchingUp: boolean;
  /** The voting members. */
  readonly members: readonly MemberId[];
  readonly observers: readonly MemberId[];
  readonly peerStatus: (member: MemberId) => PeerStatus;
  readonly lastSnapshot: ServerReport['lastSnapshot'];
  readonly digests: ServerReport['digests'];
  readonly files: readonly { readonly name: string; readonly bytes: number }[];
}
