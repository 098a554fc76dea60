/**
 * `node run-server.cjs SOURCE ARGUMENTS` behaves like `node SOURCE ARGUMENTS`, but runs the bundle
 * of that program. runtime/process/programs.ts lists the programs.
 */
require('./require-node.cjs');
const { runProgram } = require('./bundle-loader.cjs');

process.argv.splice(1, 1);
runProgram(process.argv[1]);
