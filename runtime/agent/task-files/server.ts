/** Answers `fileRequest`, however it came: the grant says what may be read, and as whom. */
import { resolve } from 'node:path';
import type { z } from 'zod';
import type { Seal } from '../../../actors/shared/auth/seal.ts';
import { dataForJson, decode, encode, formOf } from '../../../protocol/core/codec.ts';
import { type ErrorBody, MesozooError } from '../../../protocol/core/errors.ts';
import { limits } from '../../../protocol/core/limits.ts';
import { problemOf } from '../../../protocol/core/problem.ts';
import {
  type AttemptPlace,
  type FilePiece,
  fileRequest,
  type Grant,
} from '../../../protocol/tasks/spec/task-files.ts';
import { fileError } from './failures.ts';
import type { MadeStore } from './made-store.ts';
import type { Readers } from './readers.ts';
import type { Visitors } from './visitors.ts';

type Request = z.output<typeof fileRequest>;
export type Way = 'nats' | 'direct';

export interface ServerDeps {
  readonly agentId: string;
  readonly seal: Seal;
  readonly store: MadeStore;
  readonly readers: Readers;
  readonly visitors: Visitors;
  readonly url: string | undefined;
  readonly rootsOf: (place: AttemptPlace) => readonly string[];
  /** A pattern with its account filled in. */
  readonly nameOf: (place: AttemptPlace, pattern: string) => string;
}

export class FileServer {
  private readonly deps: ServerDeps;
  private underWay = 0;

  constructor(deps: ServerDeps) {
    this.deps = deps;
  }

  /** In the form of the request. Never rejects. */
  async answerBytes(
    payload: Uint8Array,
    way: Way,
  ): Promise<{ body: Uint8Array; error?: ErrorBody }> {
    const form = formOf(payload);
    try {
      if (payload.length > limits.taskRequestBytes) throw new MesozooError('PAYLOAD_TOO_LARGE');
      const { data, ...rest }: Partial<FilePiece> = await this.answer(decode(payload).value, way);
      return {
        body: encode(
          { ...rest, ...(data && form === 'json' ? dataForJson(data) : { data }) },
          form,
        ),
      };
    } catch (cause) {
      const error = fileError(cause).toBody();
      return { body: encode({ error }, form), error };
    }
  }

  /** Rejects with BAD_REQUEST, AUTH_FAILED, NOT_ALLOWED, TOO_MANY_REQUESTS, NO_FILE, or with what the system says. */
  async answer(input: unknown, way: Way): Promise<object> {
    const { data: request, error } = fileRequest.safeParse(input);
    if (error !== undefined) throw problemOf(error, input);
    const grant = this.deps.seal.verify(request.grant);
    if (grant === undefined || grant.untilMs < Date.now())
      throw new MesozooError(
        'AUTH_FAILED',
        'the grant is not valid, or not any more: ask for a new one',
      );
    if (grant.agentId !== this.deps.agentId)
      throw new MesozooError(
        'CONNECTION_LOST',
        `agent ${this.deps.agentId} answers at its address`,
      );
    if (request.do === 'locate') return { url: this.deps.url };
    if (this.underWay >= limits.fileRequestsAtOnce) throw new MesozooError('TOO_MANY_REQUESTS');
    if ('length' in request)
      request.length = Math.min(
        request.length,
        way === 'nats' ? limits.filePieceOverNatsBytes : limits.filePieceBytes,
      );
    this.underWay += 1;
    try {
      const visitor = grant.to === 'attempt' ? grant.visitor : undefined;
      const why = visitor && (await this.deps.visitors.lostRight(visitor));
      if (why !== undefined) throw new MesozooError('NOT_ALLOWED', why);
      return await this.carryOut(request, grant, way);
    } finally {
      this.underWay -= 1;
    }
  }

  private carryOut(request: Request, grant: Grant, way: Way): Promise<object> {
    const { store, readers, rootsOf, nameOf } = this.deps;
    if (grant.to === 'attempt') {
      const read = readers.as(grant.user);
      const roots = rootsOf(grant);
      if (request.do === 'list') return read('list', roots, request.path, request.after);
      if (request.do === 'read')
        return read('read', roots, request.path, request.offset, request.length);
      const file = request.do === 'readOutput' && grant.output?.[request.stream];
      if (request.do === 'readOutput' && file)
        return read(
          'readAnywhere',
          resolve(roots[0]!, nameOf(grant, file.path)),
          request.offset,
          request.length,
        );
    } else if (way === 'direct') {
      if (request.do === 'listMade')
        return store.list(grant.submission, request.first, request.last);
      if (request.do === 'readMade') return store.read(grant.submission, request);
    }
    throw new MesozooError('AUTH_FAILED', `the grant does not allow "${request.do}" here`);
  }
}
