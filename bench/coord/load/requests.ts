/** Creates the znodes that a load uses, and generates its requests. */
import { openConnection, type Server } from './connection.ts';
import { createTemplate, getTemplate, numbered, setTemplate, type Template } from './frames.ts';
import type { Load } from './loads.ts';

const NODE_EXISTS = -110;
const FILL_OUTSTANDING = 512;

/** The parent of a load's znodes, which are named by ten digits. Loads of equal size share them. */
export function formatParentPath({ paths, valueBytes }: Load): string {
  return `/bench-${paths}x${valueBytes}`;
}

/** Creates the load's znodes unless they exist. Resolves when every server has applied them. */
export async function createZnodes(servers: readonly Server[], load: Load): Promise<void> {
  const parent = formatParentPath(load);
  const value = Buffer.alloc(load.valueBytes, 'x');
  for (const server of servers) {
    const connection = await openConnection(server);
    try {
      if ((await connection.request(createTemplate(parent, value))) !== NODE_EXISTS) {
        let [sent, replies] = [0, 0];
        const create = numbered(
          `${parent}/`,
          (path) => createTemplate(path, value),
          () => sent++,
        );
        await new Promise<void>((resolve, reject) => {
          connection.onBroken = reject;
          connection.start(
            Math.min(FILL_OUTSTANDING, load.paths),
            () => create,
            (_now, _latency, error) => {
              if (error !== 0)
                reject(new Error(`cannot create a child of ${parent}: error ${error}`));
              if (++replies === load.paths) resolve();
            },
          );
        });
        await connection.stop();
      }
      // A server replies to a write only after it has applied all earlier writes.
      const error = await connection.request(setTemplate(parent, value));
      if (error !== 0) throw new Error(`cannot set ${parent}: error ${error}`);
    } finally {
      connection.close();
    }
  }
}

/** Returns a function that yields the next request of connection number `connection`. */
export function generateRequests(load: Load, connection: number): () => Template {
  const prefix = `${formatParentPath(load)}/`;
  const value = Buffer.alloc(load.valueBytes, 'x');
  const pick = () => Math.floor(Math.random() * load.paths);
  const get = numbered(prefix, getTemplate, pick);
  const set = numbered(prefix, (path) => setTemplate(path, value), pick);
  let count = connection;
  const create = numbered(
    `${prefix}${Date.now().toString(36)}-${connection}-`,
    (path) => createTemplate(path, value),
    () => count++,
  );
  return {
    get: () => get,
    set: () => set,
    // Only the warm-up sends this load as frames.
    watch: () => set,
    mixed: () => (count++ % 10 === 0 ? set : get),
    create: () => create,
  }[load.operation];
}
