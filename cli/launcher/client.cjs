/** `mesozoo/client`: the compiled form of cli/client.ts. */
const { loadUnlessBundled } = require('./library.cjs');

const { connect, isFinal, MesozooError } =
  loadUnlessBundled('cli/client.ts') ?? require('../../dist/library/client.cjs');

// `import` finds the names only in this form.
module.exports = { connect, isFinal, MesozooError };
