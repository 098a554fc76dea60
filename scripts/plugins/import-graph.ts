/** Records which module imports which, before unused code is dropped and constants are inlined. */
import type { Plugin } from 'rolldown';

interface Imports {
  readonly eager: readonly string[];
  /** With `import()`. */
  readonly dynamic: readonly string[];
}

/** Is filled by its `plugin` before the bundler forms chunks. Modules are named by absolute paths. */
export class ImportGraph {
  readonly plugin: Plugin;
  private readonly imports = new Map<string, Imports>();

  constructor() {
    const { imports } = this;
    this.plugin = {
      name: 'import graph',
      buildEnd() {
        for (const id of this.getModuleIds()) {
          const { importedIds = [], dynamicallyImportedIds = [] } = this.getModuleInfo(id) ?? {};
          imports.set(id, { eager: importedIds, dynamic: dynamicallyImportedIds });
        }
      },
    };
  }

  /**
   * Returns `roots` and every module that they reach through the imports that `select` returns.
   * Throws if a root is not part of the bundle.
   */
  findReachable(
    roots: readonly string[],
    select: (imports: Imports, importer: string) => readonly string[],
  ): Set<string> {
    const unknown = roots.find((id) => !this.imports.has(id));
    if (unknown !== undefined) throw new Error(`the bundle does not import ${unknown}`);
    const reached = new Set(roots);
    // The loop also visits what it adds.
    for (const id of reached)
      for (const imported of select(this.imports.get(id) ?? { eager: [], dynamic: [] }, id))
        reached.add(imported);
    return reached;
  }
}
