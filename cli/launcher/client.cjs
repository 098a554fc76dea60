/** `mesozoo/client`: the compiled form of cli/client.ts. */
const { loadUnlessBundled } = require('./library.cjs');

const {
  CallError,
  connect,
  defineFunction,
  defineWorkflow,
  fromCommand,
  fromFunction,
  fromWorkflow,
  isFinal,
  MesozooError,
  NonRetryableError,
  RetryAfterError,
} = loadUnlessBundled('cli/client.ts') ?? require('../../dist/library/client.cjs');

// `import` finds the names only in this form.
module.exports = {
  CallError,
  connect,
  defineFunction,
  defineWorkflow,
  fromCommand,
  fromFunction,
  fromWorkflow,
  isFinal,
  MesozooError,
  NonRetryableError,
  RetryAfterError,
};
