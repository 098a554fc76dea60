/**
 * Takes the steps of the moves of volumes (docs/design/services.md#moving-volumes). It acts only on
 * stored state, and repeats each message until the answer arrives, so a new leader or a restarted
 * agent just continues. The services stop and start their own instances when they see a move's
 * state.
 */

import { getAgentName } from '#protocol/agents/agent-ids.ts';
import type { AgentMessages, MasterMessageBody } from '#protocol/agents/messages.ts';
import { parseQualifiedName } from '#protocol/auth/owned-names.ts';
import type { Problem } from '#protocol/cluster/problems.ts';
import { formatMove, formatVolumeName } from '#protocol/cluster/volume-usage.ts';
import type { AgentId } from '#protocol/core/ids.ts';
import { limits } from '#protocol/core/limits.ts';
import type { MovingVolumes } from '../../client/system/service-host.ts';
import type { Clock } from '../../ports/actor.ts';
import type { Seal } from '../../shared/auth/seal.ts';
import type { UserStore } from '../auth/user-store.ts';
import type { WriteBatcher } from '../persistence/write-batcher.ts';
import type { Ledger } from '../scheduling/ledger/ledger.ts';
import type { AgentMessenger } from '../state/agent-messenger.ts';
import type { AgentRegistry } from '../state/agent-registry.ts';
import type { LeaderStatus } from '../state/leader-status.ts';
import type { MaintenanceStore } from '../state/maintenance.ts';
import type { Move, MoveStore } from './move-store.ts';
import type { VolumeManager } from './volume-manager.ts';

export interface VolumeMoverDeps {
  readonly clock: Clock;
  readonly seal: Seal;
  readonly users: Pick<UserStore, 'isEmpty'>;
  readonly leader: LeaderStatus;
  readonly ledger: Ledger;
  readonly agents: AgentRegistry;
  readonly maintenance: MaintenanceStore;
  readonly messenger: AgentMessenger;
  readonly writes: WriteBatcher;
  readonly volumes: VolumeManager;
  readonly moves: MoveStore;
}

const RESEND_MS = 1_000;
/** Long enough for an agent to restart. The instances may be stopped meanwhile. */
const TARGET_AWAY_MS = 60_000;

export class VolumeMover {
  private readonly deps: VolumeMoverDeps;

  constructor(deps: VolumeMoverDeps) {
    this.deps = deps;
  }

  tick(): void {
    for (const move of this.deps.moves.all()) this.advance(move);
  }

  /** The source has no process that uses the volumes, and no launch can bring it one. */
  onUnused({ agentId, moveId }: AgentMessages['volumesUnused']): void {
    const { moves } = this.deps;
    const move = moves.get(moveId);
    const record = move && moves.getRecord(move);
    if (record?.state !== 'stopping' || record.fromAgentId !== agentId) return;
    moves.send(move!, 'WRITERS_STOPPED');
    this.advance(move!);
  }

  onCopyReport(report: AgentMessages['copyReport']): void {
    const { moves, clock } = this.deps;
    const { agentId, isDryRun, copiedBytes, isDone, error } = report;
    const move = moves.get(report.moveId);
    // The move has ended since the agent sent this.
    if (move === undefined) return;
    const { state, toAgentId } = moves.getRecord(move);
    if (agentId !== toAgentId || state !== (isDryRun ? 'preparing' : 'copying')) return;
    if (copiedBytes > (move.copiedBytes ?? 0)) move.progressedAtMs = clock.monotonicMs();
    move.copiedBytes = copiedBytes;
    move.totalBytes = report.totalBytes ?? move.totalBytes;
    if (error !== undefined) moves.send(move, 'FAILED', `on ${getAgentName(agentId)}, ${error}`);
    else if (isDone && isDryRun) move.isTargetReady = true;
    else if (isDone && this.isOpen(toAgentId) && !this.hasLostVolume(move)) {
      moves.send(move, 'COPIED');
      // If no service waits for the volumes, the move ends in the same commit.
      this.advance(move);
    }
  }

  /** Call after the agent's volumes are marked as lost, and before its reservations are dropped. */
  onAgentGone(agentId: AgentId): void {
    const { moves } = this.deps;
    const gone = `${getAgentName(agentId)} was marked as gone`;
    for (const move of moves.all()) {
      const { state, fromAgentId, toAgentId } = moves.getRecord(move);
      if (agentId !== fromAgentId && agentId !== toAgentId) continue;
      if (state !== 'starting') moves.send(move, 'FAILED', gone);
      else if (agentId === fromAgentId) moves.send(move, 'SPARE_GIVEN_UP');
      else {
        // An instance may have written to the new copy. The volumes stay marked as lost, so their
        // services start on the old copy only when a person has accepted that.
        const old = `the copy on ${getAgentName(fromAgentId)} counts again, without what was written since`;
        moves.send(move, 'TARGET_GONE', `${gone}, so ${old}`);
      }
    }
  }

  /** Lists the moves that are stuck, or have failed after they stopped something. */
  *listProblems(): Generator<Problem> {
    const { ledger, moves, users } = this.deps;
    for (const volume of ledger.reservations.allVolumes()) {
      const view = moves.getView(volume);
      if (view === undefined || !(view.isStuck || view.state === 'failed')) continue;
      const { owner } = volume;
      const name = formatVolumeName(parseQualifiedName(volume.name));
      // Another operator who typed the bare name of a volume of `local` would mean one of their own.
      const typed = users.isEmpty ? name : `${parseQualifiedName(volume.name).name}@${owner}`;
      const command = `mesozoo volume move ${typed}`;
      const otherwise =
        view.state === 'starting'
          ? `move it back with "${command} --to ${getAgentName(view.fromAgentId)}"`
          : `run "${command} --cancel"`;
      yield {
        code: view.isStuck ? 'VOLUME_MOVE_STUCK' : 'VOLUME_MOVE_FAILED',
        severity: view.isStuck && view.state !== 'preparing' ? 'degraded' : 'warning',
        object: `volume/${name}`,
        owner,
        message: `the move of the volume ${name} ${view.isStuck ? 'is stuck' : 'has failed'} (${formatMove(view)})`,
        remedy: view.isStuck
          ? `end what it waits for, or ${otherwise}`
          : `remove the cause, and repeat "${command} --to HOST"`,
      };
    }
  }

  private advance(move: Move): void {
    const { moves, clock } = this.deps;
    const { state, toAgentId } = moves.getRecord(move);
    const isOpen = this.isOpen(toAgentId);
    if (isOpen) move.targetSeenAtMs = clock.monotonicMs();
    const failure = this.findFailure(move);
    if (failure !== undefined) moves.send(move, 'FAILED', failure);
    else if (state === 'starting') this.awaitService(move);
    else if (!isOpen) move.waitsFor = formatAgentWait(toAgentId);
    else if (state === 'preparing') this.prepare(move);
    else if (state === 'stopping') this.awaitWriters(move);
    else {
      move.waitsFor = undefined;
      this.requestCopy(move, false);
    }
  }

  private findFailure(move: Move): string | undefined {
    const { moves, clock, maintenance } = this.deps;
    const { state, fromAgentId, toAgentId } = moves.getRecord(move);
    const target = getAgentName(toAgentId);
    if (state === 'starting') {
      if (!this.hasLostVolume(move)) return undefined;
      const paths = moves.listVolumes(move).map((one) => `volumes/${one.move.spareId}`);
      return `a new directory has vanished, and the old data is left on ${getAgentName(fromAgentId)} in ${paths.join(', ')}`;
    }
    if (this.hasLostVolume(move)) return 'a volume was lost';
    if (maintenance.getDrain(toAgentId) !== undefined) return `${target} was drained`;
    if (clock.monotonicMs() - move.targetSeenAtMs < TARGET_AWAY_MS) return undefined;
    return `${target} has been unreachable or unhealthy for ${TARGET_AWAY_MS / 1000} s`;
  }

  /** Whatever can fail or take long comes here, while the instances still serve. */
  private prepare(move: Move): void {
    const { moves, leader, volumes } = this.deps;
    const services = volumes.services?.listener;
    if (!move.isTargetReady) this.requestCopy(move, true);
    // A new leader does not know yet what runs where.
    if (!leader.isSettled()) return;
    const obstacle = services?.prepareMove(this.describe(move));
    const task = this.listUsers(move).find(({ attemptId }) => !services?.isInstance(attemptId));
    const taskWait = task && `it waits for the task ${task.attemptId.split('.')[0]} to end`;
    move.waitsFor = taskWait ?? obstacle?.message;
    if (obstacle?.hasFailed) moves.send(move, 'FAILED', obstacle.message);
    else if (move.waitsFor === undefined && move.isTargetReady) moves.send(move, 'PREPARED');
  }

  /**
   * The master knows only the launches that it has not given up. After a partition the source may
   * still be stopping others, so it must confirm that no process is left.
   */
  private awaitWriters(move: Move): void {
    const { moves, agents } = this.deps;
    const { fromAgentId } = moves.getRecord(move);
    const [user] = this.listUsers(move);
    if (!agents.isActive(fromAgentId)) move.waitsFor = formatAgentWait(fromAgentId);
    else if (user) move.waitsFor = `it waits for the task ${user.attemptId.split('.')[0]} to stop`;
    else {
      move.waitsFor = undefined;
      const volumeIds = moves.listVolumes(move).map(({ id }) => id);
      this.repeat(move, fromAgentId, () => ({ type: 'confirmUnused', moveId: move.id, volumeIds }));
    }
  }

  private requestCopy(move: Move, isDryRun: boolean): void {
    const { moves, seal, clock } = this.deps;
    const { fromAgentId: agentId, toAgentId } = moves.getRecord(move);
    this.repeat(move, toAgentId, () => {
      const volumes = moves.listVolumes(move).map(({ id, move: { spareId }, wasUsed }) => ({
        id: spareId,
        sourceId: id,
        mustExist: wasUsed === true,
      }));
      const ids = volumes.map(({ sourceId }) => sourceId);
      const untilMs = clock.wallMs() + limits.fileGrantMs;
      const grant = seal.forAgent(agentId).sign({ to: 'volumes', ids, agentId, untilMs });
      return { type: 'copyVolumes', moveId: move.id, isDryRun, source: agentId, grant, volumes };
    });
  }

  /** The old copy is the only other one, so it stays while the target is away. */
  private awaitService(move: Move): void {
    const { moves, agents, volumes } = this.deps;
    const { toAgentId } = moves.getRecord(move);
    move.waitsFor = agents.isActive(toAgentId)
      ? volumes.services?.listener?.explainUnserved(this.describe(move))
      : formatAgentWait(toAgentId);
    if (move.waitsFor === undefined) moves.send(move, 'SERVED');
  }

  /** An agent must act only on a state that the next leader would find too. */
  private repeat(move: Move, agentId: AgentId, build: () => MasterMessageBody): void {
    const { clock, writes, messenger } = this.deps;
    if (move.sentAtMs !== undefined && clock.monotonicMs() - move.sentAtMs < RESEND_MS) return;
    move.sentAtMs = clock.monotonicMs();
    const message = build();
    writes.afterCommit(() => messenger.send(agentId, message));
  }

  private listUsers(move: Move) {
    const { moves, agents, volumes } = this.deps;
    const ids = moves.listVolumes(move).map(({ id }) => id);
    const launches = agents.get(moves.getRecord(move).fromAgentId)?.attempts.values() ?? [];
    return [...launches].filter((one) =>
      volumes.listForLaunch(one).some(({ id }) => ids.includes(id)),
    );
  }

  private describe(move: Move): MovingVolumes {
    const { owner, move: record } = this.deps.moves.listVolumes(move)[0]!;
    const names = move.names.map((name) => parseQualifiedName(name).name);
    return { names, owner, fromAgentId: record.fromAgentId, toAgentId: record.toAgentId };
  }

  private hasLostVolume({ names }: Move): boolean {
    return names.some((name) => this.deps.ledger.reservations.getLostVolume(name));
  }

  private isOpen(agentId: AgentId): boolean {
    return this.deps.ledger.get(agentId)?.agent !== undefined;
  }
}

function formatAgentWait(agentId: AgentId): string {
  return `it waits for the agent ${getAgentName(agentId)}, which is away`;
}
