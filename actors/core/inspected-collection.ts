/**
 * Exposes a large collection of lifecycles of one kind to the statechart inspector. They are shared
 * snapshots (shared-chart.ts), so nothing is stored per item, and the only cost without an
 * inspector is a check of `inspection.active`.
 */
import type { AnyMachineSnapshot, AnyStateMachine } from 'xstate';
import type { GroupRegistration, InspectedActor, Inspection } from '../ports/inspection.ts';

export interface GroupOptions<One> {
  readonly kind: string;
  readonly machine: AnyStateMachine;
  /** The store that holds the items. */
  readonly store: {
    readonly size: number;
    all(): Iterable<One>;
    get(id: never): One | undefined;
  };
  describe(item: One): {
    readonly id: string;
    readonly label?: string;
    readonly isUnlisted?: boolean;
    readonly snapshot: AnyMachineSnapshot;
    readonly sinceMs: number;
  };
}

export class InspectedCollection<One> {
  private readonly inspection: Inspection;
  private readonly options: GroupOptions<One>;
  private readonly registration: GroupRegistration;

  constructor(inspection: Inspection, options: GroupOptions<One>) {
    const { kind, store } = options;
    const toInspected = (item: One) => this.toInspected(item);
    this.inspection = inspection;
    this.options = options;
    this.registration = inspection.registerGroup({
      kind,
      get size() {
        return store.size;
      },
      *all() {
        for (const item of store.all()) yield toInspected(item);
      },
      find(id) {
        const item = store.get(id as never);
        return item && toInspected(item);
      },
    });
  }

  added(item: One): void {
    if (this.inspection.active) this.registration.added(this.toInspected(item));
  }

  /** Reports that the item's statechart has processed an event. */
  changed(item: One, type: string): void {
    if (this.inspection.active) this.registration.changed(this.toInspected(item), { type });
  }

  /** Reports that the item was removed from the store. */
  removed(item: One): void {
    if (this.inspection.active) this.registration.removed(this.toInspected(item));
  }

  private toInspected(item: One): InspectedActor {
    const { kind, machine, describe } = this.options;
    const { id, label, isUnlisted, snapshot, sinceMs } = describe(item);
    return {
      kind,
      id,
      label,
      isUnlisted,
      machine,
      snapshot: () => snapshot,
      sinceMs: () => sinceMs,
    };
  }
}
