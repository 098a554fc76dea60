import type { AnyStateMachine } from 'xstate';

/**
 * Keyed by configuration, which is shared by machines that differ only in their implementations.
 */
const definitions = new WeakMap<object, string>();

export function serializeDefinition(machine: AnyStateMachine): string {
  const config = machine.config as object;
  return definitions.getOrInsertComputed(config, () =>
    JSON.stringify(config, (_key, value: unknown) =>
      typeof value === 'function' ? { type: value.name } : value,
    ),
  );
}
