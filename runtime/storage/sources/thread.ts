/** The worker thread that has a master's sources. It answers each request once, in any order. */
import { parentPort, workerData } from 'node:worker_threads';
import { PackStore } from '#actors/master/sources/store/pack-store.ts';
import type { SourceOperation, SourceOutcome, SourceRequest } from '#actors/ports/source-store.ts';
import { Seal } from '#actors/shared/auth/seal.ts';
import type { Keyring } from '#protocol/auth/keyring.ts';
import { systemRandom } from '../../basics/random.ts';
import { expectBulkData } from '../../process/v8-flags.ts';
import { countBuffers } from './buffers.ts';
import { PackDirectory } from './pack-directory.ts';

export interface ThreadRequest {
  readonly number: number;
  readonly name: SourceOperation;
  readonly request: SourceRequest<SourceOperation>;
  /** Sent each time, so that a rotation takes effect with the next request. */
  readonly keyring: Keyring;
}
export interface ThreadReply {
  readonly number: number;
  readonly outcome: SourceOutcome;
}

const CACHE_IDLE_MS = 30_000;

expectBulkData();

let keyring: Keyring;
const files = new PackDirectory(workerData as string, () => store.reset());
const store: PackStore = new PackStore({
  files,
  seal: new Seal(() => keyring),
  random: systemRandom,
  monotonicMs: () => performance.now(),
});
const idleTimer = setTimeout(() => store.clearCaches(), CACHE_IDLE_MS);

async function serve({ name, request }: ThreadRequest): Promise<SourceOutcome> {
  const outcome = store.run(name, request);
  countBuffers(request);
  if ('value' in outcome) countBuffers(outcome.value);
  const { amounts, hasLostObjects } = outcome;
  if (name !== 'verify' || 'error' in outcome || 'missing' in (outcome.value as object))
    return outcome;
  const failure = await files.flush();
  return failure === undefined ? outcome : { error: failure.toBody(), amounts, hasLostObjects };
}

parentPort!.on('message', async (message: ThreadRequest) => {
  ({ keyring } = message);
  idleTimer.refresh();
  const reply: ThreadReply = { number: message.number, outcome: await serve(message) };
  parentPort!.postMessage(reply);
});
