#!/usr/bin/env node
/**
 * Entry point for the host's Node: installs the dependencies, then runs run-cli.cjs.
 * `mesozoo run FILE ARGUMENTS` runs another TypeScript file in the same way.
 */
import { createRequire } from 'node:module';
import { compileCache, ensureInstalled, isPackage, root } from './install.mjs';

// install.mjs says why these are not imported.
const require = createRequire(import.meta.url);
const { spawn } = require('node:child_process');
const { existsSync } = require('node:fs');
const { join, relative, resolve } = require('node:path');
const { pathToFileURL } = require('node:url');

const argv = process.argv.slice(2);
// Benchmarks and test campaigns import development dependencies.
const dev = argv[0] === 'run' && /^(bench|tests)\//.test(relative(root, argv[1] ?? ''));
const node = await ensureInstalled({ dev });

if (argv[0] === 'run') runFile(argv[1], argv.slice(2));
else require(join(root, 'cli/launcher/run-cli.cjs'));

function runFile(file, args) {
  // Without the hooks, only the files of a clone can import `mesozoo/…`.
  const needsHooks = isPackage || relative(root, file ?? '').startsWith('..');
  const hooks = needsHooks
    ? ['--import', pathToFileURL(join(root, 'cli/launcher/register.mjs')).href]
    : [];
  if (file !== undefined && existsSync(resolve(file)))
    return runNode([...hooks, resolve(file), ...args]);
  console.error(
    file === undefined || file.startsWith('-')
      ? 'usage: mesozoo run FILE [ARGUMENTS]\n\nRuns a TypeScript file of the repository, for example a framework:\n  mesozoo run examples/hello-framework.ts'
      : `mesozoo: cannot run ${file}: no such file`,
  );
  process.exit(file === '--help' || file === '-h' ? 0 : 2);
}

function runNode(args) {
  const child = spawn(node, args, {
    stdio: 'inherit',
    env: { ...process.env, NODE_COMPILE_CACHE: compileCache },
  });
  // Every account of the host could read a login in the arguments, which the title overwrites.
  if (/--nats[= ].*@/.test(args.join(' '))) process.title = 'mesozoo';
  // The terminal sends Ctrl-C to the child too, but a signal to this process must be forwarded.
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP', 'SIGQUIT'])
    process.on(signal, () => child.kill(signal));
  child.on('exit', (code, signal) => {
    if (signal === null) process.exit(code ?? 1);
    process.removeAllListeners(signal);
    process.kill(process.pid, signal);
  });
}
