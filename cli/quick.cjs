/** The command line on the Node that is needed, from its bundle (bundled.cjs). */
const { join } = require('node:path');
const { runCommand, runWhole } = require('./bundled.cjs');

const source = join(__dirname, 'main.ts');
const [command = ''] = process.argv.slice(2);

// As for the servers (up/server-command.ts). The C library reads it when a process begins.
if (command === 'up' && process.env.MALLOC_ARENA_MAX === undefined && process.send === undefined)
  process.execve(
    process.execPath,
    [process.execPath, ...process.execArgv, __filename, ...process.argv.slice(2)],
    {
      ...process.env,
      MALLOC_ARENA_MAX: '1',
    },
  );
// A supervisor (one in the background has a channel to its parent) stays for months: it must not look for parts of itself
// after an upgrade.
if (command === 'up' || process.send !== undefined) runWhole(source);
else runCommand(source, process.argv.slice(2));
