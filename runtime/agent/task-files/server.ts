/**
 * Serves `fileRequest` over NATS and HTTP. The request's signed grant specifies what may be read,
 * and as which account.
 */

import { join, resolve } from 'node:path';
import { crc32 } from 'node:zlib';
import type { z } from 'zod';
import type { Seal } from '#actors/shared/auth/seal.ts';
import { OwnerCounts, SharedLimit } from '#actors/shared/auth/shared-limit.ts';
import { decodeAccount } from '#protocol/auth/accounts.ts';
import { LOCAL_USER } from '#protocol/auth/owners.ts';
import {
  decode,
  detectFormat,
  encode,
  type PayloadFormat,
  toJsonData,
} from '#protocol/core/codec.ts';
import { type ErrorBody, MesozooError } from '#protocol/core/errors.ts';
import { limits } from '#protocol/core/limits.ts';
import { toValidationError } from '#protocol/core/validation.ts';
import {
  type AttemptLocation,
  type FileChunk,
  type FileReplies,
  fileRequest,
  type Grant,
} from '#protocol/tasks/spec/task-files.ts';
import { findClosedFile } from '../file-readers/closed-files.ts';
import { toFileError } from '../file-readers/file-errors.ts';
import type { ReaderPool } from '../file-readers/reader-pool.ts';
import { locateVolume } from '../host/closed-volumes.ts';
import type { RunAsRoot } from '../host/run-as-root.ts';
import { readOutputFile } from '../sandbox/output-file.ts';
import type { VolumeExporter } from '../volume-transfer/exporter.ts';
import type { ArtifactStore } from './artifact-store.ts';
import type { RevocationChecker } from './revocation-checker.ts';

type Request = z.output<typeof fileRequest>;
export type Channel = 'nats' | 'direct';

export interface ServerDeps {
  readonly agentId: string;
  readonly seal: Seal;
  readonly store: ArtifactStore;
  readonly readers: ReaderPool;
  readonly exporter: VolumeExporter;
  readonly revocations: RevocationChecker;
  readonly locate: () => FileReplies['locate'];
  /** The absolute path of the directory of all volumes. */
  readonly volumes: string;
  readonly runAsRoot?: RunAsRoot | undefined;
  readonly getRoots: (location: AttemptLocation) => readonly string[];
  /** Substitutes the account name into a file pattern. */
  readonly expandPattern: (location: AttemptLocation, pattern: string) => string;
  /** Lets the agent keep output that is being read. */
  readonly onOutputRead: (attemptId: string) => void;
}

const requestLimit = new SharedLimit({
  what: 'file requests on this agent',
  limit: limits.concurrentFileRequests,
  code: 'TOO_MANY_REQUESTS',
  remedy: 'try again',
});

export class FileServer {
  private readonly deps: ServerDeps;
  private readonly inFlight = new OwnerCounts();

  constructor(deps: ServerDeps) {
    this.deps = deps;
  }

  /** Replies in the encoding of the request. Never rejects. */
  async handleBytes(
    payload: Uint8Array,
    channel: Channel,
  ): Promise<{ body: Uint8Array; error?: ErrorBody }> {
    const format = detectFormat(payload);
    try {
      if (payload.length > limits.taskRequestBytes) throw new MesozooError('PAYLOAD_TOO_LARGE');
      const { data, ...rest }: Partial<FileChunk> = await this.handle(
        decode(payload).value,
        channel,
        format,
      );
      return {
        body: encode(
          { ...rest, ...(data && format === 'json' ? toJsonData(data) : { data }) },
          format,
        ),
      };
    } catch (cause) {
      const error = toFileError(cause).toBody();
      return { body: encode({ error }, format), error };
    }
  }

  /**
   * Rejects with BAD_REQUEST, AUTH_FAILED, NOT_ALLOWED, TOO_MANY_REQUESTS, NO_FILE or a system
   * error.
   */
  async handle(
    input: unknown,
    channel: Channel,
    format: PayloadFormat = 'msgpack',
  ): Promise<object> {
    const { data: request, error } = fileRequest.safeParse(input);
    if (error !== undefined) throw toValidationError(error, input);
    const grant = this.deps.seal.verify(request.grant);
    if (grant === undefined || grant.untilMs < Date.now())
      throw new MesozooError(
        'AUTH_FAILED',
        'the grant is not valid or has expired: request a new one',
      );
    if (grant.agentId !== this.deps.agentId)
      throw new MesozooError(
        'CONNECTION_LOST',
        `a different agent (${this.deps.agentId}) now has this address`,
      );
    if (request.do === 'locate') return this.deps.locate();
    // A grant names no grantee if it is for the user `local`, or for an agent that fetches
    // artifacts or volumes.
    const grantee = 'grantee' in grant ? grant.grantee : undefined;
    const { name = LOCAL_USER, allowance = 'all' } = grantee ?? {};
    requestLimit.require(this.inFlight, { name, allowance });
    const overNatsBytes = format === 'json' ? limits.fileChunkOverNatsBytes : limits.rawChunkBytes;
    if ('length' in request)
      request.length = Math.min(
        request.length,
        channel === 'nats' ? overNatsBytes : limits.fileChunkBytes,
      );
    this.inFlight.add(name, 1);
    try {
      const reason = grantee && (await this.deps.revocations.findRevocationReason(grantee));
      if (reason !== undefined) throw new MesozooError('NOT_ALLOWED', reason);
      return await this.execute(request, grant, channel);
    } finally {
      this.inFlight.add(name, -1);
    }
  }

  private async execute(request: Request, grant: Grant, channel: Channel): Promise<object> {
    const { store, readers, exporter, getRoots, expandPattern, runAsRoot } = this.deps;
    if (request.do === 'readStream' && 'attemptId' in grant) {
      // The task may have started again between the caller's view of it and this grant.
      const { attemptId = grant.attemptId, stream, offset, length } = request;
      if (attemptId === grant.attemptId) {
        this.deps.onOutputRead(attemptId);
        return readStream(join(getRoots({ attemptId }).at(-1)!, stream), offset, length);
      }
    } else if (grant.to === 'attempt') {
      const account = decodeAccount(grant.user, grant.isUid);
      const read = readers.forAccount(account);
      const roots = getRoots(grant);
      const mounts = grant.volumes?.map(({ id, path }) => ({
        directory: locateVolume(this.deps.volumes, id),
        path,
      }));
      // An image's user may have written files that the task's account cannot read. A sandbox or
      // volume of such a task is *closed*: no other account can enter it. If a read fails there, we
      // repeat it as root.
      const openClosed = async (path: string, error: unknown) => {
        const isRoot = process.getuid!() === 0 && !(await readers.resolveOtherUser(account));
        const file = !isRoot && runAsRoot && findClosedFile(runAsRoot, roots, path, mounts ?? []);
        if (!file) throw error;
        return file;
      };
      if (request.do === 'list')
        return read('list', roots, request.path, request.after, mounts).catch(async (error) =>
          (await openClosed(request.path, error)).list(request.after),
        );
      if (request.do === 'read')
        return read('read', roots, request.path, request.offset, request.length, mounts).catch(
          async (error) =>
            (await openClosed(request.path, error)).read(request.offset, request.length),
        );
      if (request.do === 'readFiles')
        return read('readFiles', roots, request.paths, request.length, mounts);
      const file = request.do === 'readOutput' && grant.output?.[request.stream];
      if (request.do === 'readOutput' && file)
        return read(
          'readAnywhere',
          resolve(roots[0]!, expandPattern(grant, file.path)),
          request.offset,
          request.length,
        );
    } else if (grant.to === 'volumes') {
      if (channel === 'direct' && 'transferId' in request && grant.ids.includes(request.id))
        return request.do === 'readVolume'
          ? exporter.read(request.id, request.transferId, request.offset)
          : exporter.inspect(request.id, request.transferId);
    } else if (grant.to === 'artifacts' && channel === 'direct') {
      if (request.do === 'listArtifacts')
        return store.list(grant.submission, request.first, request.last);
      if (request.do === 'readArtifact') return store.read(grant.submission, request);
      if (request.do === 'readArtifacts') return store.readMany(grant.submission, request);
    }
    throw new MesozooError('AUTH_FAILED', `the grant does not allow "${request.do}" here`);
  }
}

function readStream(path: string, offset: number, length: number): FileChunk {
  const piece = readOutputFile(path, offset, length);
  if (piece === undefined) throw new MesozooError('NO_FILE', 'the agent does not have the output');
  if (piece.from !== undefined)
    throw new MesozooError(
      'NO_OUTPUT',
      `the first ${piece.from} bytes were dropped; read from there`,
    );
  return { data: piece.bytes, crc32: crc32(piece.bytes), size: piece.size, modifiedAtMs: 0 };
}
