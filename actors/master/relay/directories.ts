/**
 * Finds the agents that share one particular directory, not merely a path of the same name. An
 * agent qualifies if it sees the submitter's marker file, or if its fingerprint of the directory
 * (inode and timestamps) equals that of an agent known to share it. A fingerprint is the same on
 * every mount of a file system. It differs even on a cloned host, because creating the marker file
 * changed the timestamps. After a restore, a known agent's successor needs only the same path.
 */

import { toSuccessorPattern } from '#protocol/agents/agent-ids.ts';
import type { AgentMessages } from '#protocol/agents/messages.ts';
import type { Obstacle, Prerequisite } from '#protocol/agents/prerequisites.ts';
import type { AgentId } from '#protocol/core/ids.ts';
import { markerFilePattern } from '#protocol/tasks/spec/task-info.ts';
import type {
  Directory,
  DirectoryFound,
  DirectorySearch,
} from '../../client/system/bundled-framework.ts';
import type { Clock } from '../../ports/actor.ts';
import type { ObstacleTracker } from '../launches/obstacles.ts';
import type { AgentRegistry } from '../state/agent-registry.ts';
import type { HostList } from '../state/host-list.ts';

export interface DirectoryProberDeps {
  readonly clock: Clock;
  readonly agents: AgentRegistry;
  readonly hosts: HostList;
  readonly obstacles: ObstacleTracker;
  /** Whether all running agents have had time to register with this leader. */
  readonly isSettled: () => boolean;
}

interface Probe {
  readonly directory: Directory | Prerequisite;
  /** Whether this one reply decides the probe, which then waits for no slower agent. */
  readonly isDecisive?: (obstacle: Obstacle | undefined) => boolean;
  isDecided?: boolean | undefined;
  readonly marker?: string | undefined;
  readonly startedAtMs: number;
  readonly timeoutMs: number;
  readonly queried: Set<AgentId>;
  /** Queried agents that have not replied yet. */
  readonly pending: Set<AgentId>;
  readonly fingerprints: Map<AgentId, string>;
  error?: string | undefined;
  /**
   * The agents that could not tell whether they have the directory, for example because they lack the
   * account or their mount hangs. The result is then incomplete, so the submission is not refused.
   */
  readonly inDoubt: Set<AgentId>;
  /** Whether to query every active agent, including those that register during the probe. */
  readonly queriesAll: boolean;
  /** Whether the replies so far suffice to end the probe after `GRACE_MS`. */
  readonly hasMatch: (fingerprints: Fingerprints) => boolean;
  readonly done: (probe: Probe) => void;
}

/**
 * Once one agent has matched, a probe lasts at most this long, so that a hung file system cannot
 * delay it. `findMore` finds the slow agents later.
 */
const GRACE_MS = 500;
/** Shorter than the clients' request timeout. */
const PROBE_TIMEOUT_MS = 4_000;
/** The number of known agents whose fingerprints `findMore` compares with. */
const REFERENCE_AGENTS = 3;
/**
 * Each job of a sweep may name its own directory, which usually all hosts have. So we ask this many
 * agents first, and all only if these miss it.
 */
const SAMPLED_AGENTS = 16;
/**
 * Users submit repeatedly from one directory. While a result is cached, probing one of its agents
 * confirms all of them.
 */
const CACHE_TTL_MS = 60_000;
/** For this long, an agent that has announced its restart may be the one with a directory. */
const RESTART_MS = 10_000;

type Fingerprints = ReadonlyMap<AgentId, string>;

interface CachedResult {
  readonly agents: readonly AgentId[];
  /** The number of agents that were queried. All of them replied. */
  readonly queried: number;
  readonly atMs: number;
}

export class DirectoryProber implements DirectorySearch {
  private readonly deps: DirectoryProberDeps;
  private readonly probes = new Map<string, Probe>();
  /** By `getCacheKey`. */
  private readonly cache = new Map<string, CachedResult>();
  private restartUntilMs = 0;

  constructor(deps: DirectoryProberDeps) {
    this.deps = deps;
  }

  find(directory: Directory, marker: string, found: DirectoryFound): void {
    const { agents } = this.deps;
    const cached = this.cache.get(getCacheKey(directory));
    const activeCount = [...agents.all()].filter(({ chart }) => chart.state === 'active').length;
    // If all agents were asked about this path recently, and their number is the same, we ask only
    // one of those that had it. If it sees the new marker, the others share the directory too.
    const first =
      cached?.queried === activeCount && cached.agents.find((id) => agents.isActive(id));
    if (!first) {
      this.findAll(directory, marker, found);
      return;
    }
    this.startProbe(
      {
        directory,
        marker: getMarkerFile(marker),
        timeoutMs: GRACE_MS,
        queriesAll: false,
        hasMatch: () => false,
        done: ({ fingerprints }) => {
          if (findMatches(marker, fingerprints).length > 0)
            found({ agents: cached.agents, isComplete: !this.isAnyAway() });
          else this.findAll(directory, marker, found);
        },
      },
      [first],
    );
  }

  /**
   * Looks for agents beyond `known` for tasks that already wait. `marker` is undefined unless the
   * submitter has left its marker file for a host that could not look yet.
   */
  findMore(
    directory: Directory,
    known: readonly AgentId[],
    marker: string | undefined,
    found: (agents: readonly AgentId[]) => void,
  ): void {
    const { agents, obstacles } = this.deps;
    const prerequisite = { kind: 'directory', ...directory } as const;
    const knownIds = new Set(known);
    const all = Array.from(agents.all(), ({ id }) => id);
    const others = all.filter((id) => agents.isActive(id) && !knownIds.has(id));
    // While a host is away, the references' fingerprints are kept fresh, in case they leave too.
    if (others.length === 0 && !this.isAnyAway()) return;
    const references = known
      .filter((id) => agents.isActive(id) && !obstacles.isAvoided([prerequisite], id))
      .slice(0, REFERENCE_AGENTS);
    const probe = (markerFile: string | undefined, select: (found: Fingerprints) => AgentId[]) =>
      this.startProbe(
        {
          directory,
          marker: markerFile,
          timeoutMs: PROBE_TIMEOUT_MS,
          queriesAll: false,
          hasMatch: () => false,
          done: ({ fingerprints }) => found(select(fingerprints).filter((id) => !knownIds.has(id))),
        },
        [...references, ...others],
      );
    if (marker !== undefined)
      probe(getMarkerFile(marker), (fingerprints) => findMatches(marker, fingerprints));
    probe(undefined, (fingerprints) => {
      const expected = new Set(known.map((id) => obstacles.getFingerprint(prerequisite, id)));
      return [...fingerprints.keys()].filter(
        (id) => expected.has(fingerprints.get(id)) || knownIds.has(toSuccessorPattern(id)),
      );
    });
  }

  isMissingEverywhere(prerequisite: Prerequisite, done: (isMissing: boolean) => void): void {
    const { agents, isSettled } = this.deps;
    const probe: Pick<Probe, 'directory' | 'hasMatch' | 'isDecisive'> = {
      directory: prerequisite,
      hasMatch: () => false,
      isDecisive: (obstacle) => !obstacle?.isMissing || obstacle.kind !== prerequisite.kind,
    };
    const conclude = ({ isDecided, pending }: Probe) =>
      done(!isDecided && pending.size === 0 && isSettled() && !this.isAnyAway());
    const askAll = () =>
      this.startProbe({ ...probe, timeoutMs: PROBE_TIMEOUT_MS, queriesAll: true, done: conclude });
    // The host that is away may be the one that has it, whatever the others answer.
    if (this.isAnyAway()) done(false);
    else if (agents.size <= SAMPLED_AGENTS) askAll();
    else {
      const sample = Array.from(Iterator.from(agents.all()).take(SAMPLED_AGENTS), ({ id }) => id);
      const onSampled = ({ isDecided }: Probe) => (isDecided ? done(false) : askAll());
      this.startProbe(
        { ...probe, timeoutMs: GRACE_MS, queriesAll: false, done: onSampled },
        sample,
      );
    }
  }

  onReply(reply: AgentMessages['directoryProbed']): void {
    const { agentId, requestId, fingerprint, error, obstacle } = reply;
    this.deps.obstacles.onReply(reply);
    const probe = this.probes.get(requestId);
    // The probe has already ended without this agent, the reply is a duplicate, or it answers a
    // probe that `obstacles` has sent itself.
    if (probe === undefined || !probe.pending.delete(agentId)) return;
    if (fingerprint !== undefined) probe.fingerprints.set(agentId, fingerprint);
    probe.error ??= error;
    probe.isDecided = probe.isDecisive?.(obstacle);
    if (obstacle && (obstacle.kind === 'account' || !obstacle.isMissing))
      probe.inDoubt.add(agentId);
    this.finishIfDone(requestId, probe);
  }

  onAgentRestart(): void {
    this.restartUntilMs = this.deps.clock.monotonicMs() + RESTART_MS;
  }

  tick(): void {
    const nowMs = this.deps.clock.monotonicMs();
    for (const [key, { atMs }] of this.cache)
      if (nowMs - atMs > CACHE_TTL_MS) this.cache.delete(key);
    for (const [id, probe] of this.probes) {
      if (probe.queriesAll) this.queryAll(id, probe);
      this.finishIfDone(id, probe);
    }
  }

  private isAnyAway(): boolean {
    const { agents, hosts, clock } = this.deps;
    if (hosts.listAbsentAgents().length > 0) return true;
    return !agents.areAllActive() || clock.monotonicMs() < this.restartUntilMs;
  }

  findAll(directory: Directory, marker: string, found: DirectoryFound): void {
    this.startProbe({
      directory,
      marker: getMarkerFile(marker),
      timeoutMs: PROBE_TIMEOUT_MS,
      queriesAll: true,
      hasMatch: (fingerprints) => findMatches(marker, fingerprints).length > 0,
      done: ({ fingerprints, queried, pending, error, inDoubt }) => {
        const agents = findMatches(marker, fingerprints);
        const atMs = this.deps.clock.monotonicMs();
        const haveAllAnswered = pending.size === 0 && inDoubt.size === 0;
        if (agents.length > 0 && haveAllAnswered)
          this.cache.set(getCacheKey(directory), { agents, queried: queried.size, atMs });
        const lacking = queried.difference(pending).difference(inDoubt).difference(new Set(agents));
        found({ agents, isComplete: haveAllAnswered && !this.isAnyAway(), lacking, error });
      },
    });
  }

  private startProbe(
    options: Omit<Probe, 'startedAtMs' | 'queried' | 'pending' | 'inDoubt' | 'fingerprints'>,
    agentIds?: readonly AgentId[],
  ): void {
    const { clock, obstacles } = this.deps;
    const id = obstacles.createProbe({ kind: 'directory', ...options.directory });
    const probe: Probe = {
      ...options,
      startedAtMs: clock.monotonicMs(),
      queried: new Set(),
      pending: new Set(),
      inDoubt: new Set(),
      fingerprints: new Map(),
    };
    this.probes.set(id, probe);
    if (agentIds === undefined) this.queryAll(id, probe);
    else for (const agentId of agentIds) this.query(id, probe, agentId);
    clock.after(GRACE_MS, () => this.finishIfDone(id, probe));
  }

  private queryAll(id: string, probe: Probe): void {
    for (const agent of this.deps.agents.all())
      if (agent.chart.state === 'active' && !probe.queried.has(agent.id))
        this.query(id, probe, agent.id);
  }

  private query(requestId: string, probe: Probe, agentId: AgentId): void {
    probe.queried.add(agentId);
    probe.pending.add(agentId);
    this.deps.obstacles.query(requestId, agentId, probe.marker);
  }

  private finishIfDone(id: string, probe: Probe): void {
    // The timer for `GRACE_MS` is never cancelled, so it also fires for a probe that has ended.
    if (!this.probes.has(id)) return;
    // An agent that has registered meanwhile may be the one with the directory.
    if (probe.queriesAll && probe.pending.size === 0) this.queryAll(id, probe);
    const elapsedMs = this.deps.clock.monotonicMs() - probe.startedAtMs;
    const isComplete = probe.pending.size === 0 && (!probe.queriesAll || this.deps.isSettled());
    const isEnough =
      probe.hasMatch(probe.fingerprints) && (probe.pending.size === 0 || elapsedMs >= GRACE_MS);
    if (!isComplete && !isEnough && !probe.isDecided && elapsedMs < probe.timeoutMs) return;
    this.probes.delete(id);
    probe.done(probe);
  }
}

function getCacheKey({ path, account = '' }: Directory): string {
  return `${account}:${path}`;
}

function getMarkerFile(marker: string): string | undefined {
  return markerFilePattern.test(marker) ? marker : undefined;
}

/** If no marker file could be created, the marker is the directory's fingerprint. */
function findMatches(marker: string, fingerprints: Fingerprints): AgentId[] {
  const isFile = getMarkerFile(marker) !== undefined;
  return [...fingerprints]
    .filter(([, fingerprint]) => isFile || fingerprint === marker)
    .map(([agentId]) => agentId);
}
