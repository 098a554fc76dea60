/** Bundler plug-ins that leave out the parts of dependencies that we do not need. */
import { join } from 'node:path';
import type { Plugin } from 'rolldown';

/** Uses the pure JavaScript build of msgpackr. Its native addon pays off only for large messages. */
export const plainMessagePack: Plugin = {
  name: 'plain MessagePack',
  resolveId: {
    filter: { id: /^msgpackr$/ },
    handler: () => join(import.meta.dirname, '../../node_modules/msgpackr/index.js'),
  },
};

/** Drops JetStream, which is half of the `nats` package and which we do not use. */
export const withoutJetStream: Plugin = {
  name: 'without JetStream',
  load: { filter: { id: /\/nats\/lib\/jetstream\// }, handler: () => 'module.exports = {};' },
};
