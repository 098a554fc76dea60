/** Runs the command line from its bundle (bundle-loader.cjs). */
require('./require-node.cjs');
const { join } = require('node:path');
const { runCommand, runProgram } = require('./bundle-loader.cjs');

const source = join(__dirname, '../main.ts');
const [command = ''] = process.argv.slice(2);
if (command === 'up' || command === 'join') require('./require-linux.cjs');

// One malloc arena saves the supervisor 7 MB, as it does the servers. glibc reads the variable only
// when a process starts, so the process replaces itself.
if (command === 'up' && process.env.MALLOC_ARENA_MAX === undefined && process.send === undefined)
  process.execve(
    process.execPath,
    [process.execPath, ...process.execArgv, __filename, ...process.argv.slice(2)],
    { ...process.env, MALLOC_ARENA_MAX: '1' },
  );
// A supervisor (a detached one has an IPC channel to its parent) runs for months. It loads a
// single-file bundle, because an upgrade could remove chunks that it would load later.
if (command === 'up' || process.send !== undefined) runProgram(source);
else runCommand(source, process.argv.slice(2));
