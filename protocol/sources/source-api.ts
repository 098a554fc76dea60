/**
 * The endpoints `mz.source.<name>`, with which a user uploads a source, and the one with which an
 * agent reads it (docs/reference/streams.md#sources). They keep no state between requests, so each
 * may be repeated, also at another leader. All answers concern only the caller's own objects.
 */
import { z } from 'zod';
import { auditFrequent, defineEndpoint, replyType } from '../core/endpoint.ts';
import { limits } from '../core/limits.ts';
import { sourceId } from './fields.ts';

/** Bytes in MessagePack, and base64 in JSON. `toBytes` and `decodeHashes` accept both. */
export type Binary = Uint8Array | string;
const binary = z.union(
  [z.custom<Uint8Array>((value) => value instanceof Uint8Array), z.base64()],
  'expected bytes, or in JSON base64',
);
const hashes = binary.describe(
  `At most ${limits.sourceHashesPerRequest} concatenated SHA-256 of 32 bytes each; in JSON, base64`,
);

const compression = z.enum(['none', 'zstd', 'gzip']);
export type Compression = z.output<typeof compression>;

export interface CommittedSource {
  readonly id: string;
  /** Files and links. */
  readonly files: number;
  readonly bytes: number;
}
export interface MissingObjects {
  /** At most `limits.sourceHashesPerRequest` concatenated hashes. */
  readonly missing: Binary;
}

/** A full batch in base64, with room for a compression that enlarges it. */
const REQUEST_BYTES_MAX = 900 * 1024;
const upload = { permission: 'object', webUi: false, maxBytes: REQUEST_BYTES_MAX } as const;
const auditSource = (_: unknown, reply: object) =>
  'missing' in reply ? undefined : auditFrequent();

export const sourceEndpoints = {
  'source.create': defineEndpoint({
    ...upload,
    description: 'Stores a small source of text files in one request, and returns its id.',
    request: z.strictObject({
      files: z
        .record(z.string(), z.string())
        .describe('The text of each file, by its path. A text that begins with `#!` is executable'),
    }),
    reply: replyType<CommittedSource>(),
    audit: auditSource,
    maxBytes: limits.submissionBytes,
  }),
  'source.missing': defineEndpoint({
    ...upload,
    description: 'Returns those of the given objects that the caller has to upload.',
    request: z.strictObject({ hashes }),
    reply: replyType<MissingObjects>(),
    audit: 'none',
  }),
  'source.put': defineEndpoint({
    ...upload,
    description: 'Stores a batch of objects, and returns the missing ones that they refer to.',
    request: z.strictObject({
      batch: binary.describe(
        `Objects, each after its length in 4 bytes: at most ${limits.sourceBatchObjects}, and ${limits.sourceBatchBytes} bytes before compression; in JSON, base64`,
      ),
      compression: compression.default('none').describe('The compression of the whole batch'),
    }),
    reply: replyType<MissingObjects>(),
    audit: 'none',
  }),
  'source.commit': defineEndpoint({
    ...upload,
    description:
      'Replies once all running masters have the source on disk, or else with objects that are missing.',
    request: z.strictObject({ id: sourceId.describe('The hash of the root directory') }),
    reply: replyType<CommittedSource | MissingObjects>(),
    audit: auditSource,
  }),
  /**
   * After NO_SOURCE or NOT_ALLOWED the attempt cannot start. After any other error, ask again: the
   * leader may be fetching the source from another master.
   */
  'agent.request.source': defineEndpoint({
    description: 'Returns objects of the source of a task to its agent.',
    request: z.strictObject({
      id: sourceId,
      owner: z.string().max(256),
      grant: z.string().max(64),
      hashes,
    }),
    /** A batch in zstd with the first `count` of the objects, in their order: at least one. */
    reply: replyType<{ readonly batch: Binary; readonly count: number }>(),
    permission: 'agent',
    audit: 'none',
    webUi: false,
    maxBytes: REQUEST_BYTES_MAX,
  }),
};
