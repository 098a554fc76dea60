/** `mesozoo/client`: loads cli/client.ts from its bundle, so that it needs no loader or Node 24. */
const { join } = require('node:path');
const { loadLibrary } = require('./bundle-loader.cjs');

const { connect, isFinal, MesozooError } = loadLibrary(join(__dirname, '../client.ts'));

// `import` finds the names only in this form.
module.exports = { connect, isFinal, MesozooError };
