/** Runs the process behind `mesozoo/testing` from its bundle. */
const { join } = require('node:path');
const { runProgram } = require('./bundle-loader.cjs');

runProgram(join(__dirname, '../test-cluster/main.ts'));
