/** The rules for the shape of the tree: the size of directories, the form of imports, and import cycles. */
import { posix } from 'node:path';
import { listImports, type SourceFile, type Violation } from './source.ts';

const DIRECTORY_FILES_MAX = 25;

/** Where a task's way must read forward: here, files may not even import each other's types, unless they are records in `model/`. */
const ACYCLIC_DIRECTORIES = [
  'actors/framework/tasks/',
  'actors/master/bundled/',
  'actors/master/launches/',
];

const isTest = (path: string) => path.endsWith('.test.ts');

interface Edge {
  readonly to: string;
  readonly path: string;
  readonly line: number;
}

export function findLargeDirectories(files: readonly SourceFile[]): Violation[] {
  const sources = files.filter(({ path }) => !isTest(path));
  return [...Map.groupBy(sources, ({ path }) => posix.dirname(path))]
    .filter(([, { length }]) => length > DIRECTORY_FILES_MAX)
    .map(([path, { length }]) => ({
      path,
      line: 0,
      message: `has ${length} source files: split it`,
    }));
}

/** These directories import by relative paths throughout. */
export function checkBrowserImports(file: SourceFile): Violation[] {
  if (!/^(web|protocol)\//.test(file.path)) return [];
  return listImports(file)
    .filter(({ specifier }) => specifier.startsWith('#'))
    .map(({ line }) => ({ path: file.path, line, message: 'must import by a relative path' }));
}

/** Finds files that need each other in order to load. Type imports are erased, so they count only in ACYCLIC_DIRECTORIES. */
export function findFileCycles(files: readonly SourceFile[]): Violation[] {
  const isAcyclic = (path: string) =>
    ACYCLIC_DIRECTORIES.some((one) => path.startsWith(one)) && !path.includes('/model/');
  const listEdges = (file: SourceFile) =>
    listImports(file)
      .filter(({ isType, target }) => !isType || (isAcyclic(file.path) && isAcyclic(target)))
      .map(({ target, line }) => ({ to: target, path: file.path, line }));
  return findCycles(new Map(files.map((file) => [file.path, listEdges(file)])));
}

/**
 * Finds directories that import each other, type imports included. As with Go's packages, a directory
 * and its subdirectory are separate units. Tests and their `testing/` helpers do not count.
 */
export function findDirectoryCycles(files: readonly SourceFile[]): Violation[] {
  const graph = new Map<string, Edge[]>();
  for (const file of files) {
    if (isTest(file.path) || file.path.includes('/testing/')) continue;
    const from = posix.dirname(file.path);
    const edges = graph.get(from) ?? [];
    graph.set(from, edges);
    for (const { target, line } of listImports(file)) {
      const to = posix.dirname(target);
      if (to !== from && /\.(ts|mjs)$/.test(target)) edges.push({ to, path: file.path, line });
    }
  }
  return findCycles(graph);
}

/** A depth-first search that reports at least one cycle of each strongly connected component. */
function findCycles(graph: ReadonlyMap<string, readonly Edge[]>): Violation[] {
  const visited = new Set<string>();
  const stack: string[] = [];
  const found: Violation[] = [];
  const visit = (node: string) => {
    if (visited.has(node)) return;
    visited.add(node);
    stack.push(node);
    for (const { to, path, line } of graph.get(node) ?? []) {
      const start = stack.indexOf(to);
      if (start === -1) visit(to);
      else
        found.push({
          path,
          line,
          message: `closes a cycle: ${[...stack.slice(start), to].join(' → ')}`,
        });
    }
    stack.pop();
  };
  for (const node of graph.keys()) visit(node);
  return found;
}
