/** A mutant is one bug, given as edits that apply to the sources while a process loads them. */
import { readFileSync } from 'node:fs';
import { registerHooks } from 'node:module';

export interface Edit {
  /** Relative to the root of the repository. */
  readonly file: string;
  /** Must occur exactly once in the file, after the mutant's earlier edits. */
  readonly find: string;
  readonly replace: string;
}

export interface Mutant {
  readonly name: string;
  /** One sentence on what the product then does wrong. */
  readonly description: string;
  /** The commit whose fix the mutant reverses. A made-up bug has none. */
  readonly fix?: string;
  readonly edits: readonly Edit[];
}

/** A mutant is unknown, does not apply, or does not load. This never counts as finding its bug. */
export class MutantError extends Error {
  readonly problem: string;

  constructor(mutant: string, problem: string) {
    super(`mutant ${mutant}: ${problem}`);
    this.problem = problem;
  }
}

export const ROOT = new URL('../../../', import.meta.url);

/** Returns the mutated text of each edited file, by URL. Changes nothing on disk. */
export function mutateSources({ name, edits }: Mutant): Map<string, string> {
  const sources = new Map<string, string>();
  for (const { file, find, replace } of edits) {
    const url = new URL(file, ROOT);
    const parts = (sources.get(url.href) ?? readFileSync(url, 'utf8')).split(find);
    if (parts.length !== 2)
      throw new MutantError(
        name,
        `${file} contains ${JSON.stringify(find)} ${parts.length - 1} times instead of once; rewrite the edit so that it causes the same bug in the current code`,
      );
    sources.set(url.href, parts.join(replace));
  }
  return sources;
}

/** Imports a module with the mutant applied. The process must not have loaded an edited file yet. */
export async function importWithMutant<Module>(mutant: Mutant, url: string): Promise<Module> {
  const pending = mutateSources(mutant);
  const hooks = registerHooks({
    load(loadedUrl, context, nextLoad) {
      const loaded = nextLoad(loadedUrl, context);
      const source = pending.get(loadedUrl);
      pending.delete(loadedUrl);
      return source === undefined ? loaded : { ...loaded, source };
    },
  });
  const module: Module = await import(url).finally(() => hooks.deregister());
  if (pending.size > 0)
    throw new MutantError(
      mutant.name,
      `${url} does not load ${[...pending.keys()].join(', ')}; edit only code that it runs`,
    );
  return module;
}
