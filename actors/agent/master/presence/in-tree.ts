/** An agent that has the system's secret has a session: it watches the election, and keeps its znode itself. */
import type { Epoch, MasterId } from '../../../../protocol/core/ids.ts';
import { subjectsOf } from '../../../../protocol/nats/subjects.ts';
import { treePaths } from '../../../../protocol/znodes/paths.ts';
import type {
  CoordClient,
  CoordClientOptions,
  Leader,
  LeaderWatch,
} from '../../../client/contract.ts';
import { SessionClient } from '../../../client/session/session-client.ts';
import { watchLeader } from '../../../client/watches/leader-watch.ts';
import { SLOW_BEAT_MS } from '../../../core/beat.ts';
import type { Ports, Subscription } from '../../../ports/actor.ts';
import { AgentZnode } from '../../../shared/scheduler/agent-znode.ts';
import { hearLeaders } from './announcements.ts';
import type { AgentPresence, PresenceDeps, SeenMaster } from './contract.ts';

/** Where a test puts a quorum of its own. */
export type OpenCoordClient = (ports: Ports, options: CoordClientOptions) => CoordClient;

/** In a lull, at most a third of the timeout. The session holds no lock, and a new leader calls its agents itself. */
const QUIET_PING_MS = 2 * SLOW_BEAT_MS;

const openSession: OpenCoordClient = (ports, options) => new SessionClient(ports, options);

export class TreePresence implements AgentPresence {
  private readonly deps: PresenceDeps;
  private readonly client: CoordClient;
  private readonly znode: AgentZnode;
  private leaderWatch: LeaderWatch | undefined;
  private announcements: Subscription | undefined;

  constructor(deps: PresenceDeps, openClient = openSession) {
    const { options, timing, registration, attempts } = deps;
    const { cluster, digest, hostname, attributes, total } = options;
    this.deps = deps;
    const maySkipBeats = timing.sessionTimeoutMs >= 3 * QUIET_PING_MS;
    this.client = openClient(deps, {
      cluster,
      timeoutMs: timing.sessionTimeoutMs,
      ...(maySkipBeats && { timing: { quietPingIntervalMs: QUIET_PING_MS } }),
      digest,
      reopen: true,
    });
    this.znode = new AgentZnode(
      { ...deps, client: this.client },
      {
        agentId: registration.agentId,
        digest,
        intervalMs: timing.znodeIntervalMs,
        describe: () => {
          const state = registration.lifecycle.state();
          return { hostname, state, attributes, total, available: attempts.available };
        },
      },
    );
  }

  start(leaderSeen: (master: SeenMaster | undefined) => void): void {
    const election = { parent: treePaths.masters, prefix: treePaths.masterPrefix };
    this.leaderWatch = watchLeader(this.client, election, (leader) => {
      const master = leader && masterOf(leader);
      if (leader === undefined || master !== undefined) leaderSeen(master);
      else
        this.deps.log.warn('the leading candidate is not a master of ours', { path: leader.path });
    });
    const subject = subjectsOf(this.deps.options.cluster).whoLeads();
    this.announcements = hearLeaders(this.deps, subject, leaderSeen);
    this.client.open();
    this.znode.start();
  }

  changed(): void {
    this.znode.changed();
  }

  close(done: () => void): void {
    this.leaderWatch?.stop();
    this.announcements?.unsubscribe();
    this.znode.stop();
    this.client.close(done);
  }
}

/** The candidate's MasterInfo names the master; its znode's czxid is the epoch. */
function masterOf(leader: Leader): SeenMaster | undefined {
  try {
    const info = JSON.parse(new TextDecoder().decode(leader.data)) as Record<string, unknown>;
    if (typeof info.id !== 'string' || !/^[A-Za-z0-9_-]{1,128}$/.test(info.id)) return undefined;
    return {
      masterId: info.id as MasterId,
      ...(typeof info.hostname === 'string' && { hostname: info.hostname }),
      epoch: leader.czxid as number as Epoch,
    };
  } catch {
    return undefined;
  }
}
