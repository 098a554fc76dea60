/**
 * An injected bug, preloaded into a cluster's processes with `node --import`: linearizable reads
 * skip the read index and are served from local state. It proves that the checker can fail, without
 * a hook in production code.
 */
import { registerHooks } from 'node:module';

const RIGHT = 'this.unsent.push(callback);';
const WRONG = 'callback();';

registerHooks({
  load(url, context, nextLoad) {
    const loaded = nextLoad(url, context);
    if (!url.endsWith('/actors/coord/replication/read-index.ts')) return loaded;
    const source = String(loaded.source);
    if (!source.includes(RIGHT))
      throw new Error(`cannot inject the bug: ${url} does not contain "${RIGHT}"`);
    return { ...loaded, source: source.replace(RIGHT, WRONG) };
  },
});
