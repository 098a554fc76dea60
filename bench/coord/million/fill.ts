/** Fills a tree with small znodes, 1,000 per parent, as in service registries and queues. */
import { type LoadConnection, openConnection, type Server } from '../load/connection.ts';
import { createTemplate, numbered, setTemplate, type Template } from '../load/frames.ts';

const CONNECTIONS = 12;
const OUTSTANDING = 64;
const CHILDREN_EACH = 1000;
/** Number of distinct znodes that each connection sets. */
const SET_EACH = 1000;
/**
 * Ensures that each connection has its own parent and creates at least `SET_EACH` znodes, if the
 * servers treat connections fairly.
 */
export const ZNODES_MIN = 2 * CONNECTIONS * CHILDREN_EACH;
export const VALUE_BYTES = 128;
export const ROOT = '/million';

/** A znode that exists once the tree is filled. */
export const KNOWN_PATH = `${ROOT}/parent-0000`;

/** Returns the number of creates per second. */
export async function fill(servers: readonly Server[], znodes: number): Promise<number> {
  const value = Buffer.alloc(VALUE_BYTES, 'x');
  const parents = Math.ceil(znodes / CHILDREN_EACH);
  const first = await openConnection(servers[0] as Server);
  try {
    await once(first, createTemplate(ROOT, Buffer.alloc(0)));
    for (let parent = 0; parent < parents; parent++)
      await once(first, createTemplate(parentPath(parent), Buffer.alloc(0)));
  } finally {
    first.close();
  }
  const startedAt = performance.now();
  await load(servers, znodes, (connection) => {
    let sent = 0;
    return parentsOf(connection, znodes).map((parent) =>
      numbered(
        `${parent}/member-`,
        (path) => createTemplate(path, value),
        () => sent++,
      ),
    );
  });
  return znodes / ((performance.now() - startedAt) / 1000);
}

/**
 * Repeatedly sets a few thousand of the znodes that `fill` created. Returns the number of sets per
 * second.
 */
export async function setMany(
  servers: readonly Server[],
  znodes: number,
  sets: number,
): Promise<number> {
  const value = Buffer.alloc(VALUE_BYTES, 'y');
  const startedAt = performance.now();
  await load(servers, sets, (connection) => {
    const parents = parentsOf(connection, znodes);
    return Array.from({ length: SET_EACH }, (_, index) => {
      // Matches the numbering of `fill`, which sends its requests to the parents round-robin.
      const name = `member-${String(index).padStart(10, '0')}`;
      return setTemplate(`${parents[index % parents.length]}/${name}`, value);
    });
  });
  return sets / ((performance.now() - startedAt) / 1000);
}

function parentsOf(connection: number, znodes: number): string[] {
  const parents = Array.from({ length: Math.ceil(znodes / CHILDREN_EACH) }, (_, at) => at);
  return parents.filter((parent) => parent % CONNECTIONS === connection).map(parentPath);
}

/** Resolves after `count` successful replies. Rejects on the first error. */
async function load(
  servers: readonly Server[],
  count: number,
  templatesOf: (connection: number) => readonly Template[],
): Promise<void> {
  const connections = await Promise.all(
    Array.from({ length: CONNECTIONS }, (_, index) =>
      openConnection(servers[index % servers.length] as Server),
    ),
  );
  try {
    await new Promise<void>((resolve, reject) => {
      let answered = 0;
      connections.forEach((connection, index) => {
        const templates = templatesOf(index);
        let next = 0;
        connection.start(
          OUTSTANDING,
          () => templates[next++ % templates.length] as Template,
          (_now, _latency, error) => {
            if (error !== 0) reject(new Error(`request failed with error ${error}`));
            answered += 1;
            if (answered === count) resolve();
          },
        );
      });
      const watch = setInterval(() => {
        const lost = connections.find(({ broken }) => broken !== undefined)?.broken;
        if (lost !== undefined) reject(lost);
        if (lost !== undefined || answered >= count) clearInterval(watch);
      }, 200);
    });
    await Promise.all(connections.map((connection) => connection.stop()));
  } finally {
    for (const connection of connections) connection.close();
  }
}

async function once(connection: LoadConnection, template: Template): Promise<void> {
  const error = await connection.request(template);
  if (error !== 0) throw new Error(`request failed with error ${error}`);
}

function parentPath(parent: number): string {
  return `${ROOT}/parent-${String(parent).padStart(4, '0')}`;
}
