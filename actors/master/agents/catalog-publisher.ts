/**
 * Replicates the service catalog to all agents. Every change has a revision, and an agent gets the
 * entries that are newer than the revision that it last confirmed. A cluster that has never had a
 * service sends nothing.
 */

import type { AgentMessages } from '#protocol/agents/messages.ts';
import { isSupported } from '#protocol/core/formats.ts';
import { limits } from '#protocol/core/limits.ts';
import {
  type CatalogEntry,
  DEFAULT_PROXY_HOST,
  PROXY_HOST_ATTRIBUTE,
  type ProxyReport,
} from '#protocol/services/catalog.ts';
import type { ServiceCatalog, ServiceListener } from '../../client/system/service-host.ts';
import type { Clock } from '../../ports/actor.ts';
import { type Agent, isConnected } from '../model/agent.ts';
import type { WriteBatcher } from '../persistence/write-batcher.ts';
import type { AgentMessenger } from '../state/agent-messenger.ts';
import type { AgentRegistry } from '../state/agent-registry.ts';
import type { LeaderStatus } from '../state/leader-status.ts';

export interface CatalogPublisherDeps {
  readonly clock: Clock;
  readonly agents: AgentRegistry;
  readonly messenger: AgentMessenger;
  readonly leader: LeaderStatus;
  readonly writes: WriteBatcher;
}

interface PublishedEntry {
  readonly entry: CatalogEntry;
  readonly json: string;
  readonly revision: number;
  /** Monotonic time. */
  readonly atMs: number;
}

/** The replication state of one agent, during one of its registrations. */
interface Progress {
  readonly registrationCount: number;
  appliedRevision: number;
  sentRevision: number;
  sentAtMs: number;
  /** The end of the last page that was cut short. An agent at this revision may have outdated entries. */
  partialRevision?: number;
  report?: ProxyReport;
}

/** For an agent that is behind, or whose report will change. */
const RESEND_MS = 500;
/** For all other agents, in case a report was lost. */
const REFRESH_MS = 30_000;
/**
 * A deployment waits until the proxies of all agents have applied its change. After this long the
 * change counts as applied, because one broken proxy would otherwise fail every deployment.
 */
const APPLY_TIMEOUT_MS = 10_000;

export class CatalogPublisher implements ServiceCatalog {
  listener: ServiceListener | undefined;
  private readonly deps: CatalogPublisherDeps;
  /** In the order of their revisions. */
  private readonly entries = new Map<string, PublishedEntry>();
  private readonly progress = new WeakMap<Agent, Progress>();
  private revision = 0;
  private committedRevision = 0;
  private isComplete = false;
  private readonly awaitingCompletion: (() => void)[] = [];

  constructor(deps: CatalogPublisherDeps) {
    this.deps = deps;
  }

  list(): CatalogEntry[] {
    return Array.from(this.entries.values(), ({ entry }) => entry);
  }

  markComplete(): void {
    this.isComplete = true;
    for (const effect of this.awaitingCompletion.splice(0)) this.afterComplete(effect);
  }

  /** Runs `effect` once `list` has every recovered service, and the writes so far are committed. */
  afterComplete(effect: () => void): void {
    if (this.isComplete) this.deps.writes.afterCommit(effect);
    else this.awaitingCompletion.push(effect);
  }

  invalidate(): void {
    const revision = ++this.revision;
    this.deps.writes.afterCommit(() => {
      this.committedRevision = revision;
      this.tick();
    });
  }

  publish(entry: CatalogEntry): number {
    const json = JSON.stringify(entry);
    const before = this.entries.get(entry.name);
    if (before?.json === json) return before.revision;
    this.withdraw(entry.name);
    const { revision } = this;
    this.entries.set(entry.name, { entry, json, revision, atMs: this.deps.clock.monotonicMs() });
    return revision;
  }

  withdraw(name: string): void {
    this.entries.delete(name);
    this.invalidate();
  }

  isApplied(name: string): boolean {
    const { revision, atMs } = this.entries.get(name)!;
    return (
      this.deps.clock.monotonicMs() - atMs > APPLY_TIMEOUT_MS ||
      this.holdsForAllProxies(({ appliedRevision }) => appliedRevision >= revision)
    );
  }

  isDrained(endpointId: string, revision: number): boolean {
    return this.holdsForAllProxies(
      ({ appliedRevision, partialRevision = 0, report }) =>
        appliedRevision >= revision &&
        appliedRevision > partialRevision &&
        !report?.draining.includes(endpointId),
    );
  }

  listReports(): ReturnType<ServiceCatalog['listReports']> {
    return [...this.deps.agents.all()].filter(hasProxy).flatMap((agent) => {
      const { report } = this.getProgress(agent);
      const { hostname, attributes } = agent.info!;
      const proxyHost = attributes[PROXY_HOST_ATTRIBUTE] ?? DEFAULT_PROXY_HOST;
      return report ? { ...report, agentId: agent.id, hostname, proxyHost } : [];
    });
  }

  onApplied(agent: Agent, { revision, report }: AgentMessages['catalogApplied']): void {
    Object.assign(this.getProgress(agent), { appliedRevision: revision, report });
    this.listener?.onProxyReport();
  }

  /** Sends new revisions, and repeats those that are not confirmed. */
  tick(): void {
    const { clock, agents, leader } = this.deps;
    if (this.revision === 0 || !leader.isReachable()) return;
    // A new leader may not have published all recovered services yet. A proxy drops every service
    // that a page does not name, so we send nothing until the catalog is complete.
    if (!this.isComplete) return;
    // If we sent an uncommitted change and then failed, proxies would route to an endpoint that the
    // next leader does not know to be published. It would stop that instance without draining it.
    if (this.committedRevision < this.revision) return;
    const nowMs = clock.monotonicMs();
    const countsRequests = this.list().some((entry) => entry.countsRequests);
    for (const agent of agents.all()) {
      if (!hasProxy(agent)) continue;
      const progress = this.getProgress(agent);
      const { appliedRevision, sentRevision, sentAtMs, report } = progress;
      const isBusy = countsRequests || appliedRevision < this.revision || report?.draining.length;
      if (sentRevision < this.revision || nowMs - sentAtMs >= (isBusy ? RESEND_MS : REFRESH_MS))
        this.sendPage(agent, progress);
    }
  }

  private sendPage(agent: Agent, progress: Progress): void {
    const since = progress.appliedRevision;
    const changed: CatalogEntry[] = [];
    let { revision } = this;
    let bytes = 0;
    for (const published of this.entries.values()) {
      if (published.revision <= since) continue;
      bytes += published.json.length;
      if (bytes > limits.pageBytes && changed.length > 0) {
        revision = published.revision - 1;
        progress.partialRevision = Math.max(revision, progress.partialRevision ?? 0);
        break;
      }
      changed.push(published.entry);
    }
    progress.sentRevision = this.revision;
    progress.sentAtMs = this.deps.clock.monotonicMs();
    const names = [...this.entries.keys()];
    this.deps.messenger.send(agent.id, { type: 'catalog', since, revision, names, changed });
  }

  /** False while agents may still be looking for this leader, because their proxies keep routing. */
  private holdsForAllProxies(test: (progress: Progress) => boolean): boolean {
    for (const agent of this.deps.agents.all())
      if (agent.chart.state === 'awaited' || (hasProxy(agent) && !test(this.getProgress(agent))))
        return false;
    return this.deps.leader.isSettled();
  }

  private getProgress(agent: Agent): Progress {
    const { registrationCount } = agent;
    const known = this.progress.get(agent);
    // An agent that has registered again may have restarted, so it gets the whole catalog anew.
    if (known?.registrationCount === registrationCount) return known;
    const progress = { registrationCount, appliedRevision: 0, sentRevision: 0, sentAtMs: 0 };
    this.progress.set(agent, progress);
    return progress;
  }
}

function hasProxy(agent: Agent): boolean {
  return isConnected(agent) && isSupported('agentProtocol', agent.info?.protocolVersion);
}
