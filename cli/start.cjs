/** `node cli/start.cjs SOURCE ARGUMENTS` is `node SOURCE ARGUMENTS`, from the bundle of that program (runtime/process/programs.ts). */
const { runWhole } = require('./bundled.cjs');

process.argv.splice(1, 1);
runWhole(process.argv[1]);
