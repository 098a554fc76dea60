/** Runs the examples of the recipes guide on three simulated coords and compares their output. */
import { readFileSync } from 'node:fs';
import { setImmediate } from 'node:timers/promises';
import { afterAll, describe, expect, test } from 'vitest';
import { z } from 'zod';
import { createRecipes, type Recipes } from '#actors/client/recipes/async.ts';
import { recipeWorld } from '#actors/client/recipes/testing/recipe-world.ts';
import * as sdk from '#runtime/framework.ts';

const read = (path: string) => readFileSync(new URL(`../${path}`, import.meta.url), 'utf8');
const guide = read('docs/integrations/recipes.md');
const examples = [
  ...guide.matchAll(/## ([^\n]+)\n\n```js\n([\s\S]*?)```\n\n```\n([\s\S]*?)```/g),
].map(([, title, code, output]) => ({ title: title!, code: code!, output: output! }));

const AsyncFunction = (async () => undefined).constructor as new (
  ...parts: string[]
) => (recipes: Recipes, zod: typeof z, out: object) => Promise<void>;

describe('docs/integrations/recipes.md', () => {
  const { cluster, open } = recipeWorld();
  const program = open('guide');
  const recipes = createRecipes(program, program);

  test('shows the output of each example', () => {
    expect(examples).toHaveLength(guide.match(/```js\n/g)!.length);
  });

  test.each(examples)('$title prints the documented output', async ({ code, output }) => {
    const lines: string[] = [];
    const print = (...values: unknown[]) => lines.push(values.map(String).join(' '));
    let outcome: { error?: unknown } | undefined;
    new AsyncFunction('recipes', 'z', 'console', code)(recipes, z, {
      log: print,
      error: print,
    }).then(
      () => {
        outcome = {};
      },
      (error) => {
        outcome = { error };
      },
    );
    const endMs = cluster.world.nowMs + 30_000;
    while (outcome === undefined && cluster.world.nowMs < endMs) {
      cluster.run(5);
      await setImmediate();
    }
    expect(outcome).toEqual({});
    expect(`${lines.join('\n')}\n`).toBe(output);
  });

  test('imports only exported names, and links to existing files', () => {
    const [, names] = /import \{ ([^}]+) \} from 'mesozoo-client\/framework'/.exec(guide)!;
    for (const name of names!.split(', ')) expect(Object.keys(sdk)).toContain(name);
    for (const [, path] of guide.matchAll(/\]\((\.\.\/\.\.\/[^)]+\.(?:ts|md))\)/g))
      expect(read(`docs/integrations/${path}`)).not.toBe('');
  });

  afterAll(() => {
    expect(program.process.failure).toBe(undefined);
  });
});
