/** The hash and the compression of a source's objects, which protocol/ cannot import. */
import { hash } from 'node:crypto';
import { constants, gunzipSync, zstdCompressSync, zstdDecompressSync } from 'node:zlib';
import { limits } from '#protocol/core/limits.ts';
import {
  decodeBatch,
  encodeBatch,
  type ObjectHash,
  refuseSource,
} from '#protocol/sources/objects.ts';
import type { Compression } from '#protocol/sources/source-api.ts';

/** The fastest regular level, because a local network is faster than the higher ones. */
const ZSTD_LEVEL = 1;
/** A whole batch fits into one output buffer, which spares joining the default ones of 16 KiB. */
const chunkSize = limits.sourceBatchBytes + 1024;

export function hashObject(object: Uint8Array): ObjectHash {
  return hash('sha256', object);
}

/** Returns a batch in zstd. `objects` is a group of `groupIntoBatches`. */
export function compressBatch(objects: readonly Uint8Array[]): Uint8Array {
  const params = { [constants.ZSTD_c_compressionLevel]: ZSTD_LEVEL };
  return zstdCompressSync(encodeBatch(objects), { params });
}

/** Returns the objects, whose hashes the caller must check. Throws BAD_REQUEST. */
export function decompressBatch(batch: Uint8Array, compression: Compression): Uint8Array[] {
  const { sourceBatchBytes, sourceBatchObjects } = limits;
  const plain = compression === 'none' ? batch : decompress(batch, compression);
  if (plain.length > sourceBatchBytes)
    throw refuseSource(`a batch has more than ${sourceBatchBytes} bytes`);
  const objects = decodeBatch(plain);
  if (objects.length > sourceBatchObjects)
    throw refuseSource(`a batch has more than ${sourceBatchObjects} objects`);
  return objects;
}

function decompress(batch: Uint8Array, compression: 'zstd' | 'gzip'): Uint8Array {
  const options = { chunkSize, maxOutputLength: limits.sourceBatchBytes };
  try {
    return (compression === 'zstd' ? zstdDecompressSync : gunzipSync)(batch, options);
  } catch {
    throw refuseSource(
      `a batch is not ${compression}, or has more than ${limits.sourceBatchBytes} bytes`,
    );
  }
}
