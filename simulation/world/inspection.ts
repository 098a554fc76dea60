/** The Inspection port of a simulated process, which reports its statecharts' transitions. */
import type { InspectedActor, Inspection } from '#actors/ports/inspection.ts';
import { statePath } from '#protocol/cluster/state-path.ts';

/** `emit` receives `chart KIND FROM > TO`. FROM is `new` for the first state that is seen of an item. */
export function createInspection(emit: (event: string) => void): Inspection {
  const report = (kind: string, from: string, value: unknown): string => {
    const to = statePath(value);
    if (to !== from) emit(`chart ${kind} ${from} > ${to}`);
    return to;
  };
  return {
    active: true,
    register(actor) {
      let state = statePath(actor.snapshot().value);
      const unregister = actor.watch((_, { value }) => {
        state = report(actor.kind, state, value);
      });
      return { unregister };
    },
    registerGroup({ kind }) {
      const states = new Map<string, string>();
      const update = (item: InspectedActor) => {
        states.set(item.id, report(kind, states.get(item.id) ?? 'new', item.snapshot().value));
      };
      return {
        added: update,
        changed: update,
        removed: ({ id }) => states.delete(id),
        unregister: () => states.clear(),
      };
    },
  };
}
