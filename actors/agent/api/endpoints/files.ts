/** `/files/…`: the sandboxes. They know no `jsonp`, by which any page that a browser has open could read them. */
import { wholeCharacters } from '../../../../protocol/core/codec.ts';
import { MesozooError } from '../../../../protocol/core/errors.ts';
import { limits } from '../../../../protocol/core/limits.ts';
import type { HttpAnswer, HttpReply, HttpRequest } from '../../../ports/actor.ts';
import type { FileRefusal, SandboxPiece } from '../../../ports/sandbox-files.ts';
import type { Route } from '../../../shared/http/routes.ts';
import type { AgentContext, ContextOf } from '../contract.ts';
import { locate, pathIn, refusalAnswer, sandboxPaths } from '../sandbox-paths.ts';
import { WINDOW_BYTES } from '../stream-slots.ts';

const BUSY_PAUSE_MS = 1000;

export function fileRoutes(contextOf: ContextOf): Route[] {
  return Object.entries({ browse, read, download, debug }).map(([name, answer]) => ({
    path: `/files/${name}`,
    isGlobal: true,
    handle: (request, reply) => answer(contextOf(request), request, reply),
  }));
}

function browse(context: AgentContext, request: HttpRequest, reply: HttpReply): void {
  const path = pathOf(request);
  const found = locate(context, path, reply);
  found?.files.list(found.where, (entries) => {
    if ('refused' in entries) return reply(refusalAnswer(entries, path));
    const shown = entries.map((entry) => ({
      gid: entry.group,
      mode: modeText(entry.mode),
      mtime: Math.floor(entry.modifiedAtMs / 1000),
      nlink: entry.links,
      path: pathIn(path, entry.name),
      size: entry.bytes,
      uid: entry.owner,
    }));
    reply(json(shown));
  });
}

/** Without an offset, or with -1, it tells the size as the offset. */
function read(context: AgentContext, request: HttpRequest, reply: HttpReply): void {
  const path = pathOf(request);
  const from = countOf(request, 'offset');
  const length = Math.min(countOf(request, 'length'), limits.outputChunkBytes);
  const found = locate(context, path, reply);
  found?.files.read(found.where, from, length, (piece) => {
    if ('refused' in piece) return reply(refusalAnswer(piece, path));
    const { data, offset, size } = piece;
    const whole = (offset + data.length < size && wholeCharacters(data)) || data.length;
    reply(json({ data: Buffer.from(data).toString('utf8', 0, whole), offset }));
  });
}

/** Up to the size that the file has at first. Where it cannot be had whole the connection is cut, so that clients notice. */
function download(context: AgentContext, request: HttpRequest, reply: HttpReply): void {
  const path = pathOf(request);
  const found = locate(context, path, reply);
  found?.files.read(found.where, 0, WINDOW_BYTES, (first) => {
    if ('refused' in first) return reply(refusalAnswer(first, path, 'download'));
    const head = downloadHead(found.where.path);
    if (first.offset + first.data.length >= first.size) return reply({ ...head, body: first.data });
    if (context.slots.isFull(reply)) return;
    const freeSlot = context.slots.take();
    const endVisit = context.visit(found.where.attemptId, () => stream.cutOff());
    const release = () => {
      freeSlot();
      endVisit();
    };
    let { offset } = first;
    let isReading = false;
    let isGone = false;
    const next = () => {
      if (isGone) return;
      isReading = true;
      context.sandboxes.wanted(found.where.attemptId);
      found.files.read(found.where, offset, Math.min(WINDOW_BYTES, first.size - offset), send);
    };
    const send = (piece: SandboxPiece | FileRefusal) => {
      if ('refused' in piece && piece.refused === 'busy')
        context.ports.clock.after(BUSY_PAUSE_MS, next);
      else if ('refused' in piece || piece.offset !== offset || piece.data.length === 0)
        stream.cutOff();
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

/** Never a type that a browser would run: a task's page would have the origin of this door. */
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
    context.ports.files!.sandboxes.directoryOf(attemptId),
  ]);
  reply(json(Object.fromEntries(pairs)));
}

function pathOf({ query }: HttpRequest): string {
  const path = query.get('path');
  if (!path) throw new MesozooError('BAD_REQUEST', "Expecting 'path=value' in query.\n");
  return path;
}

/** Infinite for -1, and where there is none. */
function countOf({ query }: HttpRequest, name: string): number {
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

/** As `ls -l` writes it. */
function modeText(mode: number): string {
  const rights = [...'rwxrwxrwx'].map((letter, index) => (mode & (0o400 >> index) ? letter : '-'));
  return `${'-pc-d-b---l-s---'[(mode >> 12) & 15]}${rights.join('')}`;
}

function json(value: unknown): HttpAnswer {
  return { status: 200, contentType: 'application/json', body: JSON.stringify(value) };
}
