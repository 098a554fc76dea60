/** Has the dead buffers of an upload or a fetch collected before they add up in a master's memory. */
import { countMovedBytes } from '../../process/v8-flags.ts';

/** A batch is copied about this often on its way through one thread. */
const COPIES = 4;

/** `value` is a request or a result of the store. */
export function countBuffers(value: unknown): void {
  const { batch, pack } = (value ?? {}) as { batch?: Uint8Array; pack?: Uint8Array };
  const bytes = value instanceof Uint8Array ? value : (batch ?? pack);
  countMovedBytes(COPIES * (bytes?.length ?? 0));
}
