/** Checks the whole tree against the architecture rules, and checks that each rule can fail. */
import { readdirSync, readFileSync } from 'node:fs';
import { join, sep } from 'node:path';
import { fileURLToPath } from 'node:url';
import { describe, expect, test } from 'vitest';
import { checkAgentAccess } from './agent-access.ts';
import {
  checkBrowserGlobals,
  checkGlobals,
  checkSimulationGlobals,
  checkSubjects,
} from './globals.ts';
import { checkImports } from './imports.ts';
import {
  checkBrowserImports,
  findDirectoryCycles,
  findFileCycles,
  findLargeDirectories,
} from './layout.ts';
import type { SourceFile } from './source.ts';

const root = fileURLToPath(new URL('../..', import.meta.url));
const directories = [
  'actors',
  'formats',
  'machines',
  'protocol',
  'runtime',
  'simulation',
  'cli',
  'bench',
  'tests',
  'web',
  'supervisor',
  'scripts',
  'examples',
];
const fileRules = [
  checkImports,
  checkBrowserImports,
  checkGlobals,
  checkSimulationGlobals,
  checkBrowserGlobals,
  checkSubjects,
  checkAgentAccess,
];
const treeRules = [findFileCycles, findDirectoryCycles, findLargeDirectories];

function sources(): SourceFile[] {
  return directories.flatMap((directory) =>
    readdirSync(join(root, directory), { recursive: true, encoding: 'utf8' })
      .filter((name) => /\.(ts|mjs)$/.test(name))
      .map((name) => {
        const path = `${directory}/${name.split(sep).join('/')}`;
        return { path, text: readFileSync(join(root, path), 'utf8') };
      }),
  );
}

const findViolations = (files: readonly SourceFile[]) =>
  [
    ...files.flatMap((file) => fileRules.flatMap((rule) => rule(file))),
    ...treeRules.flatMap((rule) => rule(files)),
  ].map(({ path, line, message }) => `${path}:${line} ${message}`);

/** Builds files of `cli/` from their names and texts. */
const createFiles = (texts: Readonly<Record<string, string>>) =>
  Object.entries(texts).map(([name, text]) => ({ path: `cli/${name}.ts`, text }));

test('no file of the tree breaks a rule', () => {
  const files = sources();
  expect(files.length).toBeGreaterThan(50);
  expect(findViolations(files)).toEqual([]);
});

describe('the rules reject', () => {
  test.each([
    [
      'machines/x.ts',
      "import { a } from '../protocol/core/errors.ts';",
      'machines import only xstate',
    ],
    ['protocol/x.ts', "import { readFileSync } from 'node:fs';", 'protocol imports only'],
    ['formats/x.ts', "import { readFileSync } from 'node:fs';", 'formats import only'],
    ['formats/x.ts', 'const now = Date.now();', 'uses Date'],
    ['actors/master/x.ts', "import type { A } from '#formats/coord.ts';", 'opens a store'],
    ['actors/coord/log/identity.ts', "import '#formats/services.ts';", 'opens a store'],
    ['actors/master/x.ts', "import { a } from '../../runtime/nats.ts';", 'actors import only'],
    ['actors/master/x.ts', "import {\n  a,\n} from 'nats';", 'actors import only'],
    ['actors/master/x.ts', "const a = await import('node:net');", 'actors import only'],
    ['actors/master/x.ts', "import { a } from '../coord/paxos/core.ts';", 'imports no other actor'],
    ['actors/framework/services/needs/x.ts', "import '../status/a.ts';", 'only downward'],
    ['actors/agent/x.ts', "export * from '../master/master.ts';", 'imports no other actor'],
    ['actors/client/x.ts', "import { a } from '../coord/znodes/acl.ts';", 'imports no other actor'],
    [
      'simulation/x.ts',
      "import { a } from '../runtime/basics/clock.ts';",
      'simulation never imports',
    ],
    ['runtime/x.ts', "import { a } from '../simulation/disk.ts';", 'only tests and benchmarks'],
    [
      'supervisor/x.ts',
      "import type { A } from '../cli/a.ts';",
      'does not import the command line',
    ],
    ['runtime/x.ts', "import { a } from 'nats/lib/a.js';", 'internals of the nats package'],
    ['actors/coord/x.ts', 'const now = Date.now();', 'uses Date'],
    ['actors/coord/x.ts', 'const now = new Date();', 'uses Date'],
    ['machines/x.ts', 'const x = Math.random();', 'uses Math.random'],
    ['actors/coord/x.ts', 'setTimeout(run, 5);', 'uses setTimeout'],
    ['actors/coord/x.ts', 'setInterval(run, 5);', 'uses setInterval'],
    ['actors/coord/x.ts', 'setImmediate(run);', 'uses setImmediate'],
    ['protocol/x.ts', 'const f = async () => 1;', 'uses async'],
    ['protocol/x.ts', 'await f();', 'uses await'],
    ['actors/coord/x.ts', 'return new Promise((done) => done());', 'uses Promise'],
    ['simulation/x.ts', 'const now = performance.now();', 'uses performance'],
    ['web/view/x.ts', "import { a } from '../../runtime/clock.ts';", 'web runs in a browser'],
    ['web/model/x.ts', "import { a } from '../view/html.ts';", 'do not import views'],
    ['cli/x.ts', "import { a } from '../web/store.ts';", 'only web/server is imported'],
    ['web/view/x.ts', "import { a } from '../server/server.ts';", 'only web/server is imported'],
    ['cli/x.ts', "import { a } from '#web/store.ts';", 'only web/server is imported'],
    ['web/view/x.ts', "import { a } from '#protocol/a.ts';", 'by a relative path'],
    ['web/chart/x.ts', 'const box = document.body;', 'uses the browser'],
    ['runtime/x.ts', "publish('mz.task.submit', bytes);", 'subject of its own'],
    ['actors/x.ts', 'publish(`${cluster}.task.submit`, bytes);', 'subject of its own'],
    ['runtime/agent/x.ts', "import { existsSync, openSync } from 'node:fs';", 'accesses files as'],
    ['runtime/agent/sandbox/output-file.ts', "import fs from 'node:fs';", 'accesses files as'],
    ['runtime/agent/x.ts', "import { rm } from 'node:fs/promises';", 'accesses files as'],
    ['runtime/agent/x.ts', "import { connect } from 'node:net';", 'connects as the agent'],
    ['runtime/agent/x.ts', "process.getBuiltinModule('node:http');", 'connects as the agent'],
  ])('%s: %s', (path, text, expected) => {
    expect(findViolations([{ path, text }]).join()).toContain(expected);
  });

  test.each([
    ['an import', "import { a } from './a.ts';"],
    ['a side-effect import', "import './a.ts';"],
    ['an import that remains after type stripping', "import { type A } from './a.ts';"],
    ['an export from', "export { a } from './a.ts';"],
    ['an export of all', "export * from './a.ts';"],
  ])('a cycle through %s', (_, text) => {
    const files = createFiles({
      a: "import { b } from './b.ts';",
      b: "\nimport './c.ts';",
      c: text,
    });
    expect(findViolations(files)).toEqual([
      'cli/c.ts:1 closes a cycle: cli/a.ts → cli/b.ts → cli/c.ts → cli/a.ts',
    ]);
  });

  test('a cycle between directories, also of types and through different files', () => {
    const files = createFiles({
      a: "import type { B } from './sub/b.ts';",
      'sub/c': "import type { D } from '../d.ts';",
    });
    expect(findViolations(files)).toEqual(['cli/sub/c.ts:1 closes a cycle: cli → cli/sub → cli']);
  });

  test("a cycle of types in a task's lifecycle", () => {
    const [a, b] = ['a', 'b'].map((name) => `actors/framework/tasks/lifecycle/${name}.ts`);
    const files = [
      { path: a!, text: "import { B } from './b.ts';" },
      { path: b!, text: "import type { A } from './a.ts';" },
    ];
    expect(findViolations(files)).toEqual([`${b}:1 closes a cycle: ${a} → ${b} → ${a}`]);
  });

  test('a sixteenth source file in a directory', () => {
    const files = Array.from({ length: 26 }, (_, index) => ({ path: `cli/${index}.ts`, text: '' }));
    expect(findViolations(files.slice(1))).toEqual([]);
    expect(findViolations(files)).toEqual(['cli:0 has 26 source files: split it']);
  });
});

describe('the rules allow', () => {
  test.each([
    ['machines/x.ts', "import { setup } from 'xstate';"],
    ['actors/master/x.ts', "import { a } from '../client/session-client.ts';"],
    ['actors/master/x.ts', "import { createHash } from 'node:crypto';"],
    ['actors/master/x.ts', "// the Date of it: Date.now()\nconst text = 'await Promise.all(';"],
    ['actors/client/session/async.ts', 'export async function f() { await g(); }'],
    ['actors/master/x.ts', 'clock.setTimeout(1); const attached = { async: true };'],
    ['actors/coord/x.test.ts', "import { World } from '../../simulation/world/world.ts';"],
    ['web/chart/x.ts', "import { a } from '../model/history.ts';"],
    ['web/view/x.ts', 'const box = document.body;'],
    ['web/server/x.ts', "import { a } from '../../runtime/clock.ts';"],
    ['cli/x.ts', "import { a } from '../web/server/inspector/server.ts';"],
    ['cli/help.ts', "const example = 'nats req mz.task.submit';"],
  ])('%s: %s', (path, text) => {
    expect(findViolations([{ path, text }])).toEqual([]);
  });

  test.each(["import type { A } from './a.ts';", "export type { A } from './a.ts';"])(
    'a cycle within a directory through %s',
    (text) => {
      expect(findViolations(createFiles({ a: "import { b } from './b.ts';", b: text }))).toEqual(
        [],
      );
    },
  );

  test('two paths to one file', () => {
    const a = "import './b.ts';\nimport './c.ts';";
    expect(findViolations(createFiles({ a, b: "import './c.ts';", c: '' }))).toEqual([]);
  });
});
