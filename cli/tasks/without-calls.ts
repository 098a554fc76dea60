import { MesozooError } from '#protocol/core/errors.ts';
import type { Connection } from '#runtime/nats/client-connection.ts';

/** Returns a connection whose lists of tasks skip the calls, of which there may be millions. */
export function withoutCalls(connection: Connection): Connection {
  const call: Connection['call'] = async (name, request, options) => {
    if (name !== 'task.list') return connection.call(name, request, options);
    try {
      return await connection.call(name, { ...request, kind: 'command' }, options);
    } catch (error) {
      // During an upgrade, the leader may be a 1.5, which has no calls and refuses the field.
      const isRefused = error instanceof MesozooError && error.code === 'UNKNOWN_FIELD';
      if (!isRefused || !error.message.includes('"kind"')) throw error;
      return connection.call(name, request, options);
    }
  };
  return { ...connection, call };
}
