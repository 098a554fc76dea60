/** The command line on the Node that is needed, from its bundle (bundled.cjs). */
const { join } = require('node:path');
const { runCommand, runWhole } = require('./bundled.cjs');

const source = join(__dirname, 'main.ts');
const [command = ''] = process.argv.slice(2);

// A supervisor (one in the background has a channel to its parent) stays for months: it must not look for parts of itself
// after an upgrade.
if (command === 'up' || process.send !== undefined) runWhole(source);
else runCommand(source, command);
