/**
 * Filters events for Stately's inspector (`@statelyai/inspect`), which must receive an actor's
 * definition before any of its events.
 */
import type {
  ActorKind,
  InspectionEvent,
  InspectionTarget,
  InspectStartInput,
} from '../../../protocol/cluster/inspection-api.ts';

/** Runs are published only for a command that has named them. */
const RUN_PREFIX = 'run.';

/**
 * The default selection. Tasks and attempts can number thousands, so they must be requested
 * explicitly.
 */
const defaultKinds: readonly ActorKind[] = ['coordinator', 'master', 'agent', 'framework'];

export function toStatelyLeases(
  targets: readonly InspectionTarget[],
): readonly InspectStartInput[] {
  const selected: readonly InspectionTarget[] =
    targets.length > 0 ? targets : defaultKinds.map((kind) => ({ kind }));
  return selected.map(({ kind, id }) => ({ kind, id, detail: 'full' as const }));
}

export class StatelyFilter {
  private readonly targets: readonly InspectStartInput[];
  private readonly announced = new Set<string>();

  constructor(targets: readonly InspectionTarget[]) {
    this.targets = toStatelyLeases(targets);
  }

  accepts(event: InspectionEvent): boolean {
    const { sessionId } = event;
    if (event.type === '@xstate.actor') {
      // A repeated definition is harmless, so pass it on.
      if (event.definition === undefined || !this.isSelected(sessionId)) return false;
      this.announced.add(sessionId);
      return true;
    }
    const accepts = this.announced.has(sessionId);
    if (event.type === '@xstate.snapshot' && event.snapshot.status === 'stopped')
      this.announced.delete(sessionId);
    return accepts;
  }

  private isSelected(sessionId: string): boolean {
    if (sessionId.startsWith(RUN_PREFIX)) return true;
    return this.targets.some(({ kind, id }) =>
      id === undefined ? sessionId.startsWith(`${kind}.`) : sessionId === `${kind}.${id}`,
    );
  }
}
