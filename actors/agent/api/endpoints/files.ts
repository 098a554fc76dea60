/**
 * The `/files/…` endpoints, which serve sandboxes. They ignore `jsonp`, which would let any web
 * page read the files.
 */

import type { HttpReply, HttpRequest, HttpResponse } from '#actors/ports/actor.ts';
import type { FileAccessError, SandboxPiece } from '#actors/ports/sandbox-files.ts';
import type { Route } from '#actors/shared/http/routes.ts';
import { countCompleteUtf8Bytes } from '#protocol/core/codec.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { limits } from '#protocol/core/limits.ts';
import type { AgentContext, ContextFactory } from '../context/context.ts';
import { WINDOW_BYTES } from '../context/stream-slots.ts';
import { fileErrorResponse, joinPath, locate, sandboxPaths } from '../views/sandbox-paths.ts';

/**
 * A read is refused as `busy` if too many are in progress on this agent, or after an unexpected
 * error. A download that has begun cannot answer 503 any more, so it tries again after this time.
 */
const BUSY_PAUSE_MS = 1000;

export function fileRoutes(getContext: ContextFactory): Route[] {
  return Object.entries({ browse, read, download, debug }).map(([name, answer]) => ({
    path: `/files/${name}`,
    isGlobal: true,
    handle: (request, reply) => answer(getContext(request), request, reply),
  }));
}

function browse(context: AgentContext, request: HttpRequest, reply: HttpReply): void {
  const path = getPathParameter(request);
  const found = locate(context, path, reply);
  found?.files.list(found.where, (entries) => {
    if ('refused' in entries) return reply(fileErrorResponse(entries, path));
    const select = entries.map((entry) => ({
      gid: entry.group,
      mode: formatMode(entry.mode),
      mtime: Math.floor(entry.modifiedAtMs / 1000),
      nlink: entry.links,
      path: joinPath(path, entry.name),
      size: entry.bytes,
      uid: entry.owner,
    }));
    reply(json(select));
  });
}

/** Without an offset, or with -1, the response's offset is the file size. */
function read(context: AgentContext, request: HttpRequest, reply: HttpReply): void {
  const path = getPathParameter(request);
  const from = parseCount(request, 'offset');
  const length = Math.min(parseCount(request, 'length'), limits.outputChunkBytes);
  const found = locate(context, path, reply);
  found?.files.read(found.where, from, length, (piece) => {
    if ('refused' in piece) return reply(fileErrorResponse(piece, path));
    const { data, offset, size } = piece;
    // A UTF-8 character that the chunk splits is left for the next read, unless nothing would
    // remain.
    const whole = (offset + data.length < size && countCompleteUtf8Bytes(data)) || data.length;
    reply(json({ data: Buffer.from(data).toString('utf8', 0, whole), offset }));
  });
}

/**
 * Sends the file up to its size at the time of the request. On an error the connection is aborted,
 * so that clients notice.
 */
function download(context: AgentContext, request: HttpRequest, reply: HttpReply): void {
  const path = getPathParameter(request);
  const found = locate(context, path, reply);
  found?.files.read(found.where, 0, WINDOW_BYTES, (first) => {
    if ('refused' in first) return reply(fileErrorResponse(first, path, 'download'));
    const head = downloadHead(found.where.path);
    if (first.offset + first.data.length >= first.size) return reply({ ...head, body: first.data });
    if (context.slots.isFull(context.caller, reply)) return;
    const freeSlot = context.slots.acquire(context.caller);
    const endSession = context.beginSession(found.where.attemptId, () => stream.abort());
    const release = () => {
      freeSlot();
      endSession();
    };
    let { offset } = first;
    let isReading = false;
    let isGone = false;
    const next = () => {
      // The client has disconnected during the last read, or during the pause after it.
      if (isGone) return;
      isReading = true;
      context.sandboxes.markRead(found.where.attemptId);
      found.files.read(found.where, offset, Math.min(WINDOW_BYTES, first.size - offset), send);
    };
    const send = (piece: SandboxPiece | FileAccessError) => {
      if ('refused' in piece && piece.refused === 'busy')
        context.ports.clock.after(BUSY_PAUSE_MS, next);
      // The file has been removed or truncated, or rotation has dropped the part that we need.
      else if ('refused' in piece || piece.offset !== offset || piece.data.length === 0)
        stream.abort();
      else {
        offset += piece.data.length;
        stream.write(piece.data);
        if (offset >= first.size) {
          release();
          stream.end();
        } else if (stream.waitingBytes < WINDOW_BYTES) next();
        else isReading = false;
      }
    };
    const gone = () => {
      isGone = true;
      release();
    };
    const stream = reply.stream(head, { gone, drained: () => isReading || next() });
    send(first);
  });
}

/**
 * Never uses a type that a browser would execute: a task's HTML file would run with this server's
 * origin.
 */
function downloadHead(path: string) {
  const name = path.slice(path.lastIndexOf('/') + 1).replace(/[^\w.+-]/g, '_');
  const headers = {
    'Content-Disposition': `attachment; filename=${name}`,
    'X-Content-Type-Options': 'nosniff',
  };
  return { status: 200, contentType: 'application/octet-stream', headers };
}

function debug(context: AgentContext, _: HttpRequest, reply: HttpReply): void {
  const pairs = [...sandboxPaths(context)].map(([path, { attemptId }]) => [
    path,
    context.ports.files!.sandboxes.getDirectory(attemptId),
  ]);
  reply(json(Object.fromEntries(pairs)));
}

function getPathParameter({ query }: HttpRequest): string {
  const path = query.get('path');
  if (!path) throw new MesozooError('BAD_REQUEST', "Expecting 'path=value' in query.\n");
  return path;
}

/** Returns infinity for -1 or a missing parameter. */
function parseCount({ query }: HttpRequest, name: string): number {
  const text = query.get(name) ?? '-1';
  if (!/^[+-]?\d{1,19}$/.test(text))
    throw new MesozooError(
      'BAD_REQUEST',
      `Failed to parse ${name}: Failed to convert '${text}' to number.\n`,
    );
  const count = Number(text);
  if (count < -1) throw new MesozooError('BAD_REQUEST', `Negative ${name} provided: ${text}.\n`);
  return count === -1 ? Number.POSITIVE_INFINITY : count;
}

/** Formats a mode as `ls -l` does. */
function formatMode(mode: number): string {
  const permissions = [...'rwxrwxrwx'].map((letter, index) =>
    mode & (0o400 >> index) ? letter : '-',
  );
  return `${'-pc-d-b---l-s---'[(mode >> 12) & 15]}${permissions.join('')}`;
}

function json(value: unknown): HttpResponse {
  return { status: 200, contentType: 'application/json', body: JSON.stringify(value) };
}
