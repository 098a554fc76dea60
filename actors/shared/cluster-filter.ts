/**
 * Keeps the servers of two clusters apart if they share a NATS account
 * (docs/design/consensus.md#a-second-cluster). A server names its cluster in what it sends to other
 * servers, and drops what names another cluster. This guards against accidents only: NATS'
 * permissions decide who may pose as a server.
 */

import { createHmac } from 'node:crypto';
import { readKeyring, type SecretSource } from '#protocol/auth/keyring.ts';
import { createMasterWarning, type Problem } from '#protocol/cluster/problems.ts';
import { isPeerSubject, isReplySubject, isSharedRequestSubject } from '#protocol/nats/subjects.ts';
import type { Delivery, Ports, Transport } from '../ports/actor.ts';
import { overrideTransport } from './transport-override.ts';

export interface ServerIdentity {
  /** Such as `coord-1`. */
  readonly name: string;
  /** Unknown to a master or agent without a supervisor, and to such a coord with an empty disk. */
  readonly clusterId?: string | undefined;
  /** The system secret, which tells clusters apart where an id is unknown. */
  readonly digest?: SecretSource | undefined;
}

/** `<cluster id>/<fingerprint of the secret>/<name>`. What the sender does not know is empty. */
const SENDER = /^([\w-]{0,63})\/([0-9a-f]{0,8})\/([\w.-]{0,63})$/;
/** A foreign server that has been silent for this long is forgotten. */
const SILENCE_MS = 15_000;
const FOREIGN_SERVERS_MAX = 32;
const LISTED_NAMES_MAX = 5;
const NO_PAYLOAD = new Uint8Array(0);

interface ForeignServer {
  readonly name: string;
  /** Empty if the server does not know it. */
  readonly clusterId: string;
  readonly heardAtMs: number;
}

export class ClusterFilter {
  private readonly ports: Pick<Ports, 'clock' | 'log'>;
  private readonly name: string;
  private readonly fingerprint: string;
  private clusterId = '';
  /** The start of the `sender` of each server that knows the same about its cluster. */
  private prefix = '';
  private sender = '';
  /** By `sender`. */
  private readonly foreignServers = new Map<string, ForeignServer>();

  constructor(ports: Pick<Ports, 'clock' | 'log'>, { name, clusterId, digest }: ServerIdentity) {
    this.ports = ports;
    this.name = name.replace(/[^\w.-]/g, '_').slice(0, 63);
    this.fingerprint = digest === undefined ? '' : computeFingerprint(digest);
    this.setClusterId(clusterId ?? '');
  }

  /** For a coord, which reads the id from its disk or learns it from its peers. */
  setClusterId(clusterId: string): void {
    this.clusterId = clusterId;
    this.prefix = `${clusterId}/${this.fingerprint}/`;
    this.sender = `${this.prefix}${this.name}`;
  }

  /** Returns a transport that neither reaches nor hears the servers of another cluster. */
  wrap(transport: Transport): Transport {
    const filter = (handler: (delivery: Delivery) => void) => (delivery: Delivery) => {
      if (this.isForeign(delivery.sender)) this.drop(delivery, transport);
      else handler(delivery);
    };
    return overrideTransport(transport, {
      publish: (subject, payload, options) => {
        const isForServers =
          isPeerSubject(subject) ||
          (options?.reply !== undefined && isSharedRequestSubject(subject));
        const { sender } = this;
        transport.publish(subject, payload, isForServers ? { ...options, sender } : options);
      },
      subscribe: (subject, handler, options) =>
        transport.subscribe(subject, filter(handler), options),
      serve: (endpoint, handler) => transport.serve(endpoint, filter(handler)),
    });
  }

  /** Returns one problem for each other cluster that was heard recently. */
  listProblems(): Problem[] {
    this.forgetSilentServers();
    const byCluster = Map.groupBy(this.foreignServers.values(), ({ clusterId }) => clusterId);
    // Not "this cluster", because the reader may have meant to ask the other one.
    const own = `the cluster ${this.clusterId || `of ${this.name}`}`;
    return Array.from(byCluster, ([clusterId, servers]) => {
      const names = servers.map(({ name }) => name).sort();
      if (names.length > LISTED_NAMES_MAX) names.splice(LISTED_NAMES_MAX, names.length, '…');
      if (clusterId === '')
        return createMasterWarning('cluster/unknown', {
          message: `${own} ignores ${names.join(', ')}, whose system secret differs`,
          remedy:
            'correct MESOZOO_SYSTEM_SECRET there, or give a second cluster its own NATS account',
        });
      return createMasterWarning(`cluster/${clusterId}`, {
        message: `${own} shares its NATS account with the cluster ${clusterId} (${names.join(', ')}). The servers ignore each other, but a client's request can reach either cluster, or both`,
        remedy: 'stop one, or give it another account',
      });
    });
  }

  /** A restore changes the id and keeps the secret, so the ids decide if both are known. */
  private isForeign(sender: string | undefined): boolean {
    if (sender === undefined || sender.startsWith(this.prefix)) return false;
    const [, clusterId = '', fingerprint = ''] = SENDER.exec(sender) ?? [];
    if (clusterId !== '' && this.clusterId !== '') return clusterId !== this.clusterId;
    return fingerprint !== '' && this.fingerprint !== '' && fingerprint !== this.fingerprint;
  }

  private drop({ subject, sender, reply }: Delivery, transport: Transport): void {
    // The request comes from another cluster's server, which would otherwise see only a timeout.
    // Its own filter drops this empty reply, and thereby learns of us and can report the cause.
    if (reply !== undefined && isReplySubject(reply, undefined))
      transport.publish(reply, NO_PAYLOAD, { sender: this.sender });
    // Any client can publish on the other subjects, and must not raise a warning.
    if (isPeerSubject(subject) || subject.startsWith(transport.inbox)) this.record(sender!);
  }

  private record(sender: string): void {
    const { clock, log } = this.ports;
    const [, clusterId = '', , name = ''] = SENDER.exec(sender)!;
    if (!this.foreignServers.has(sender)) {
      this.forgetSilentServers();
      if (this.foreignServers.size >= FOREIGN_SERVERS_MAX) return;
      const differs = clusterId === '' || this.clusterId === '' ? 'system secret' : 'cluster id';
      log.warn('ignoring a server of another cluster', { server: name, clusterId, differs });
    }
    this.foreignServers.set(sender, { name, clusterId, heardAtMs: clock.monotonicMs() });
  }

  private forgetSilentServers(): void {
    const sinceMs = this.ports.clock.monotonicMs() - SILENCE_MS;
    for (const [sender, { heardAtMs }] of this.foreignServers)
      if (heardAtMs < sinceMs) this.foreignServers.delete(sender);
  }
}

/** Uses the first generation, so that a rotation does not change it. */
function computeFingerprint(digest: SecretSource): string {
  const [first] = readKeyring(digest).known;
  return createHmac('sha256', first!).update('mesozoo: cluster').digest('hex').slice(0, 8);
}
