/**
 * Stores the moves of volumes, and runs their statechart (machines/scheduling/move.ts).
 *
 * A move has no record of its own. Each of its volumes has the move's state, and the id of its spare
 * copy. The two copies have different ids, and so different directories. An order to remove one of
 * them can therefore never hit the other, however late it arrives, and wherever the volume is by then.
 */

import type { EventFromLogic } from 'xstate';
import { moveMachine } from '#machines/scheduling/move.ts';
import type { MoveState } from '#protocol/cluster/move-states.ts';
import type { VolumeMoveView } from '#protocol/cluster/volume-api.ts';
import { isMoveActive } from '#protocol/cluster/volume-usage.ts';
import type { AgentId } from '#protocol/core/ids.ts';
import { InspectedCollection } from '../../core/inspected-collection.ts';
import { SharedChart } from '../../core/shared-chart.ts';
import type { Clock, Logger, Random } from '../../ports/actor.ts';
import type { Inspection } from '../../ports/inspection.ts';
import type { Ledger } from '../scheduling/ledger/ledger.ts';
import type { MoveRecord, Volume } from '../scheduling/ledger/reservations.ts';
import type { VolumeManager } from './volume-manager.ts';

export type MoveEvent = EventFromLogic<typeof moveMachine>['type'];
const moveActions = [
  'swapCopies',
  'releaseSpare',
  'deleteSpare',
  'keepSpare',
  'deleteKeptCopies',
] as const;
type MoveAction = (typeof moveActions)[number];

const moveChart = new SharedChart<MoveState, object, undefined, MoveEvent, MoveAction>(
  moveMachine,
  moveActions,
  () => undefined,
);

const STUCK_AFTER_MS = 300_000;
const END_SHOWN_MS = 3_600_000;
/** Each volume of a move stores the message, and an agent's volumes share one znode. */
const MESSAGE_MAX = 400;

export type MovingVolume = Volume & { readonly move: MoveRecord };

/** What only this leader knows of a move that is under way. The times are monotonic. */
export interface Move {
  readonly id: string;
  /** The stored names of its volumes, which have one owner. */
  readonly names: readonly string[];
  progressedAtMs: number;
  /** When the target last accepted tasks. */
  targetSeenAtMs: number;
  /** When the current state's message was last sent to an agent. */
  sentAtMs?: number | undefined;
  /** The target has found that it can take the copies. */
  isTargetReady?: boolean;
  waitsFor?: string | undefined;
  copiedBytes?: number;
  totalBytes?: number | undefined;
}

export interface MoveStoreDeps {
  readonly clock: Clock;
  readonly random: Random;
  readonly log: Logger;
  readonly inspection?: Inspection | undefined;
  readonly ledger: Ledger;
  readonly volumes: VolumeManager;
}

export class MoveStore {
  /** Changes whenever a move begins or changes its state. */
  version = 0;
  private readonly deps: MoveStoreDeps;
  private readonly active = new Map<string, Move>();
  private inspected: InspectedCollection<Move> | undefined;

  constructor(deps: MoveStoreDeps) {
    this.deps = deps;
  }

  /** Call after recovery. Continues the moves of the previous leader. */
  begin(): void {
    const { ledger, inspection } = this.deps;
    const moving = ledger.reservations.allVolumes().filter(({ move }) => isMoveActive(move));
    for (const [id, volumes] of Map.groupBy(moving, ({ move }) => move!.id))
      this.track(id, volumes);
    this.inspected =
      inspection &&
      new InspectedCollection<Move>(inspection, {
        kind: 'move',
        machine: moveMachine,
        store: this,
        describe: (move) => {
          const { state, sinceMs } = this.getRecord(move);
          const { snapshot } = moveChart.restore({ value: state, context: {} });
          return { id: move.id, label: `move of ${move.names[0]}`, snapshot, sinceMs };
        },
      });
  }

  get size(): number {
    return this.active.size;
  }

  /** Returns the moves that are under way. */
  all(): Move[] {
    return [...this.active.values()];
  }

  get(id: string | undefined): Move | undefined {
    return this.active.get(id ?? '');
  }

  listVolumes({ names }: Move): MovingVolume[] {
    return names.map((name) => this.deps.ledger.reservations.getNamedVolume(name) as MovingVolume);
  }

  /** The records of a move's volumes differ only in `spareId`. */
  getRecord(move: Move): MoveRecord {
    return this.listVolumes(move)[0]!.move;
  }

  /** The volumes must be on one agent and in no move, and the target's disk unallocated. */
  start(volumes: readonly Volume[], toAgentId: AgentId, spareHostname: string): void {
    const { clock, random, ledger, log } = this.deps;
    const { reservations } = ledger;
    const id = Buffer.from(random.bytes(8)).toString('hex');
    const fromAgentId = volumes[0]!.agentId;
    const common = { id, fromAgentId, toAgentId, spareHostname, sinceMs: clock.wallMs() };
    for (const volume of volumes) {
      const spareId = this.deps.volumes.generateId(volume.name);
      const keptCopies = reservations.getNamedVolume(volume.name)!.move?.keptCopies;
      reservations.updateVolume(volume, {
        move: { ...common, state: 'preparing', spareId, keptCopies },
      });
      ledger.rearrange(toAgentId, () => reservations.reserveSpare(toAgentId, volume, 1));
    }
    reservations.commitTogether(fromAgentId, toAgentId);
    const move = this.track(id, volumes);
    this.inspected?.added(move);
    log.info('volumes begin to move', { moveId: id, fromAgentId, toAgentId });
  }

  /** Changes the state and both agents' records in one commit. `message` says why the move ends. */
  send(move: Move, event: MoveEvent, message?: string): void {
    const { clock, ledger, log } = this.deps;
    const { state, fromAgentId, toAgentId } = this.getRecord(move);
    const chart = moveChart.restore({ value: state, context: {} });
    const { next, actions } = moveChart.advance(chart, event);
    for (const action of actions)
      for (const volume of this.listVolumes(move)) this.runAction(action, volume);
    const changes = {
      state: next.value,
      sinceMs: clock.wallMs(),
      message: message?.slice(0, MESSAGE_MAX),
    };
    for (const volume of this.listVolumes(move))
      ledger.reservations.updateVolume(volume, { move: { ...volume.move, ...changes } });
    ledger.reservations.commitTogether(fromAgentId, toAgentId);
    move.progressedAtMs = clock.monotonicMs();
    move.sentAtMs = move.waitsFor = undefined;
    this.version += 1;
    log.info('move has advanced', { moveId: move.id, state: next.value, reason: message });
    this.inspected?.changed(move, event);
    if (!next.isFinal) return;
    this.active.delete(move.id);
    this.inspected?.removed(move);
  }

  /** Returns undefined unless the volume moves, or its last move has ended recently. */
  getView({ move: record }: Volume): VolumeMoveView | undefined {
    if (record === undefined) return undefined;
    const { clock } = this.deps;
    const { spareId, spareHostname, keptCopies, isRestored, ...view } = record;
    const move = this.get(record.id);
    if (move === undefined) return clock.wallMs() - view.sinceMs < END_SHOWN_MS ? view : undefined;
    const { copiedBytes, totalBytes, waitsFor: message, progressedAtMs } = move;
    const isStuck = clock.monotonicMs() - progressedAtMs >= STUCK_AFTER_MS || undefined;
    return { ...view, copiedBytes, totalBytes, message, isStuck };
  }

  private track(id: string, volumes: readonly Volume[]): Move {
    const nowMs = this.deps.clock.monotonicMs();
    const names = volumes.map(({ name }) => name);
    const move = { id, names, progressedAtMs: nowMs, targetSeenAtMs: nowMs };
    this.active.set(id, move);
    this.version += 1;
    return move;
  }

  private runAction(action: MoveAction, volume: MovingVolume): void {
    const { ledger, volumes, log } = this.deps;
    const { reservations } = ledger;
    const { agentId, id, move } = volume;
    const spareAgentId = agentId === move.fromAgentId ? move.toAgentId : move.fromAgentId;
    const spare = { agentId: spareAgentId, id: move.spareId };
    const setKeptCopies = (keptCopies: MoveRecord['keptCopies']) =>
      reservations.updateVolume(volume, { move: { ...move, keptCopies } });
    switch (action) {
      case 'swapCopies':
        reservations.replaceVolume(volume, {
          ...volume,
          ...spare,
          hostname: move.spareHostname,
          move: { ...move, spareId: id, spareHostname: volume.hostname },
        });
        break;
      case 'releaseSpare':
        ledger.rearrange(spareAgentId, () => reservations.reserveSpare(spareAgentId, volume, -1));
        break;
      case 'deleteSpare':
        // The move may have succeeded after its record was saved. What we take for the spare is then
        // the only copy, so we leave it to a person.
        if (move.isRestored) log.warn('the spare copy of a restored move is kept', spare);
        else volumes.removeDirectory(spareAgentId, move.spareId);
        break;
      case 'keepSpare':
        setKeptCopies([...(move.keptCopies ?? []), spare]);
        break;
      case 'deleteKeptCopies':
        // An agent that is gone would never confirm the removal.
        for (const copy of move.keptCopies ?? [])
          if (ledger.get(copy.agentId)) volumes.removeDirectory(copy.agentId, copy.id);
        setKeptCopies(undefined);
    }
  }
}
