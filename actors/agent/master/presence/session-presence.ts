/**
 * The presence of an agent that has the system secret. It opens a session, watches the master
 * election and maintains its own znode.
 */
import type { Epoch, MasterId } from '../../../../protocol/core/ids.ts';
import { createSubjects } from '../../../../protocol/nats/subjects.ts';
import { treePaths } from '../../../../protocol/znodes/paths.ts';
import type {
  CoordClient,
  CoordClientOptions,
  Leader,
  LeaderWatch,
} from '../../../client/contract.ts';
import { watchLeader } from '../../../client/recipes/election.ts';
import { leaseRemainingMs } from '../../../client/session/lease.ts';
import { SessionClient } from '../../../client/session/session-client.ts';
import { AgentZnode } from '../../../client/system/agent-znode.ts';
import { SLOW_COALESCING_PERIOD_MS } from '../../../core/timer-coalescing.ts';
import type { Ports, Subscription } from '../../../ports/actor.ts';
import { subscribeToLeaderAnnouncements } from './announcements.ts';
import type { AgentPresence, DetectedMaster, PresenceDeps } from './contract.ts';

/** Lets a test substitute a fake client. */
export type OpenCoordClient = (ports: Ports, options: CoordClientOptions) => CoordClient;

/**
 * The ping interval during quiescence, at most a third of the session timeout. It can be long
 * because the session holds no lock, and a new leader announces itself.
 */
const QUIET_PING_MS = 2 * SLOW_COALESCING_PERIOD_MS;

const openSession: OpenCoordClient = (ports, options) => new SessionClient(ports, options);

export class SessionPresence implements AgentPresence {
  private readonly deps: PresenceDeps;
  private readonly client: CoordClient;
  private readonly znode: AgentZnode;
  private leaderWatch: LeaderWatch | undefined;
  private announcements: Subscription | undefined;

  constructor(deps: PresenceDeps, openClient = openSession) {
    const { options, timing, registration, attempts } = deps;
    const { cluster, digest, hostname, attributes, total } = options;
    this.deps = deps;
    const canPingSlowly = timing.sessionTimeoutMs >= 3 * QUIET_PING_MS;
    this.client = openClient(deps, {
      cluster,
      timeoutMs: timing.sessionTimeoutMs,
      ...(canPingSlowly && { timing: { idlePingIntervalMs: QUIET_PING_MS } }),
      digest,
      reopen: true,
      inspectionId: registration.agentId,
    });
    this.znode = new AgentZnode(
      { ...deps, client: this.client },
      {
        agentId: registration.agentId,
        digest,
        intervalMs: timing.znodeIntervalMs,
        takesOver: true,
        describe: () => {
          const state = registration.lifecycle.state();
          return { hostname, state, attributes, total, available: attempts.available };
        },
      },
    );
  }

  start(onLeaderDetected: (master: DetectedMaster | undefined) => void): void {
    const election = { parent: treePaths.masters, prefix: treePaths.masterPrefix };
    this.leaderWatch = watchLeader(this.client, election, (leader) => {
      const master = leader && parseMaster(leader);
      if (leader === undefined || master !== undefined) onLeaderDetected(master);
      else
        this.deps.log.warn("the election's leader is not a mesozoo master", { path: leader.path });
    });
    const subject = createSubjects(this.deps.options.cluster).leaderAnnouncement();
    this.announcements = subscribeToLeaderAnnouncements(this.deps, subject, onLeaderDetected);
    this.client.open();
    this.znode.start();
  }

  hasQuorum(): boolean {
    return leaseRemainingMs(this.client, this.deps.clock) > 0;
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

/** Parses the leader's MasterInfo. The czxid of its znode is the epoch. */
function parseMaster(leader: Leader): DetectedMaster | undefined {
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
