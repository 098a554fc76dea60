/** `mesozoo/framework`: the compiled form of runtime/framework.ts. */
const { loadUnlessBundled } = require('./library.cjs');

const {
  AgentOffers,
  addResources,
  byAgent,
  connectNats,
  contains,
  createRecipes,
  Framework,
  fromMesos,
  isFinal,
  MesozooError,
  NatsLink,
  openSession,
  Scheduler,
  subscribe,
  subtractResources,
  taskInfo,
  toMesos,
} = loadUnlessBundled('runtime/framework.ts') ?? require('../../dist/library/framework.cjs');

// `import` finds the names only in this form.
module.exports = {
  AgentOffers,
  addResources,
  byAgent,
  connectNats,
  contains,
  createRecipes,
  Framework,
  fromMesos,
  isFinal,
  MesozooError,
  NatsLink,
  openSession,
  Scheduler,
  subscribe,
  subtractResources,
  taskInfo,
  toMesos,
};
