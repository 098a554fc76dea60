/** Imports the files of a service's `functions`, and collects what they define. */

import { existsSync } from 'node:fs';
import { createRequire, registerHooks } from 'node:module';
import { pathToFileURL } from 'node:url';
import { isWorkflowDefinition } from '#actors/shared/workflows/definition.ts';
import { isMap } from '#protocol/core/checks.ts';
import { limits } from '#protocol/core/limits.ts';
import { toExactJson } from '#protocol/tasks/calls/exact-json.ts';
import {
  type FunctionDefinition,
  isFunctionDefinition,
} from '#protocol/tasks/calls/function-definition.ts';

/** A mistake in a file. Its message says all, and a stack would show only our code. */
export class DefinitionError extends Error {}

/** The packages that a project need not install, each with its name in our installation. */
const PROVIDED_PACKAGES = {
  'mesozoo/client': 'mesozoo/client',
  'mesozoo/framework': 'mesozoo/framework',
  'mesozoo-client': 'mesozoo/client',
  'mesozoo-client/framework': 'mesozoo/framework',
  xstate: 'xstate',
};

/** A project's own copy of a package still comes first. */
export function providePackages(): void {
  const { resolve } = createRequire(import.meta.url);
  const urls = new Map(
    Object.entries(PROVIDED_PACKAGES).map(([name, ours]) => [name, pathToFileURL(resolve(ours))]),
  );
  registerHooks({
    resolve(specifier, context, next) {
      try {
        return next(specifier, context);
      } catch (error) {
        const isMissing = (error as { code?: string }).code?.endsWith('MODULE_NOT_FOUND');
        if (!isMissing || !urls.has(specifier)) throw error;
        return { url: urls.get(specifier)!.href, shortCircuit: true };
      }
    },
  });
}

/**
 * `npm init` writes `"type": "commonjs"`, under which Node refuses the `import` that TypeScript
 * accepts there. So a `.ts` file is always an ES module, and CommonJS needs `.cts`.
 */
export function loadTypeScriptAsModules(): void {
  registerHooks({
    load(url, context, next) {
      const isTypeScript = url.startsWith('file:') && new URL(url).pathname.endsWith('.ts');
      return next(url, isTypeScript ? { ...context, format: 'module-typescript' } : context);
    },
  });
}

/** Returns the functions by name. Rejects with a DefinitionError, or with what an import throws. */
export async function loadFunctions(
  files: readonly string[],
): Promise<Map<string, FunctionDefinition>> {
  const urls = files.map((file) => pathToFileURL(file));
  const functions = new Map<string, FunctionDefinition>();
  const origins = new Map<string, string>();
  for (const [index, file] of files.entries()) {
    if (!existsSync(urls[index]!))
      throw new DefinitionError(
        `there is no file ${file} in ${process.cwd()}: check "functions", and the service's "source" or "cwd"`,
      );
    const definitions = await listDefinitions(await import(urls[index]!.href), file);
    if (definitions.length === 0)
      throw new DefinitionError(
        `${file} exports no function: export a result of defineFunction or defineWorkflow`,
      );
    for (const definition of definitions) {
      const { name } = definition;
      validateDefinition(definition, file);
      // One definition may be exported twice, as by a file that gathers others.
      if (functions.getOrInsert(name, definition) !== definition)
        throw new DefinitionError(
          `the function "${name}" is defined twice, in ${origins.get(name)} and in ${file}: rename one`,
        );
      origins.getOrInsert(name, file);
    }
  }
  return functions;
}

/** A workflow that is exported twice must give the same function. */
const workflowFunctions = new WeakMap<object, FunctionDefinition | string>();

async function listDefinitions(
  namespace: Record<string, unknown>,
  file: string,
): Promise<FunctionDefinition[]> {
  // Node finds only some of a CommonJS module's exports by name.
  const commonJs = namespace['module.exports'];
  const exported = Object.values({ ...namespace, ...(isMap(commonJs) && commonJs) });
  const definitions = exported.filter(isFunctionDefinition);
  for (const workflow of exported.filter(isWorkflowDefinition)) {
    // A worker without workflows need not load XState.
    const { toWorkflowFunction } = await import('#actors/shared/workflows/workflow-function.ts');
    const made = workflowFunctions.getOrInsertComputed(workflow, () =>
      toWorkflowFunction(workflow, console.log),
    );
    if (typeof made === 'string') throw new DefinitionError(`${file}: ${made}`);
    definitions.push(made);
  }
  return definitions;
}

/** The master validates the settings that are data. */
function validateDefinition({ name, run, input }: FunctionDefinition, file: string): void {
  if (typeof run !== 'function')
    throw new DefinitionError(`${file}: the function "${name}" has no "run": add it`);
  if (input !== undefined && typeof input?.['~standard']?.validate !== 'function')
    throw new DefinitionError(
      `${file}: the "input" of the function "${name}" is no Standard Schema: give one of zod, Valibot or ArkType, or omit it`,
    );
}

/** Returns the JSON of the `WorkerDeclaration`. Throws a DefinitionError. */
export function buildDeclaration(
  definitions: Iterable<FunctionDefinition>,
  concurrency: number,
): string {
  const encode = (value: unknown, name: string) =>
    toExactJson(value, name, limits.workerDeclarationBytes)!;
  const functions = Array.from(definitions, ({ input, run, ...declared }) => declared);
  try {
    for (const declared of functions) encode(declared, `the definition ${declared.name}`);
    return encode({ concurrency, functions }, 'the list of functions');
  } catch (error) {
    throw new DefinitionError((error as Error).message);
  }
}
