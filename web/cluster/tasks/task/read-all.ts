import type { DownloadRequest } from '../../../model/relay-protocol.ts';
import { ApiError } from '../../api/api-error.ts';
import { getConnectedHost } from '../../api/connection.ts';
import { requestDownload } from '../../api/downloads.ts';
import { type Chunk, type Read, readRange } from './ranges.ts';

/** Less is not worth a download, of which a user has only a few at a time. */
const STREAM_FROM_BYTES = 512 * 1024;

/**
 * Yields a whole file or output of `size` bytes, for a search or an image. A long one arrives as a
 * download, except after a failover: a page may not fetch from another master than its own.
 */
export async function* readAll(
  source: DownloadRequest,
  read: Read,
  size: number,
): AsyncGenerator<Chunk> {
  if (size <= STREAM_FROM_BYTES || getConnectedHost() !== location.host)
    return yield* readRange(read, 0, size);
  const { url, from, to } = await requestDownload(source);
  const response = await fetch(url).catch(fail);
  const reader = response.ok ? response.body!.getReader() : fail();
  try {
    for (let offset = from; ;) {
      const { value: bytes } = await reader.read().catch(fail);
      if (bytes === undefined) return;
      yield { offset, bytes, size: to };
      offset += bytes.length;
    }
  } finally {
    // This rejects if the stream has failed, which `read` has reported already.
    reader.cancel().catch(() => undefined);
  }
}

function fail(): never {
  throw new ApiError({ code: 'NO_FILE', message: 'the transfer was interrupted', definite: true });
}
