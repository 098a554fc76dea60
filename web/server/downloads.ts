/**
 * Streams a task's file or output as an HTTP response that the browser saves by itself. A link
 * cannot carry credentials, so the page first asks for a ticket over its WebSocket. The ticket is
 * random, and works once, briefly, and only at this master.
 */

import { randomBytes } from 'node:crypto';
import type { Clock, HttpHead, HttpReply, Logger } from '../../actors/ports/actor.ts';
import { OwnerCounts, SharedLimit } from '../../actors/shared/auth/shared-limit.ts';
import { textResponse } from '../../actors/shared/http/responses.ts';
import { limits } from '../../protocol/core/limits.ts';
import { parseRequest } from '../../protocol/core/validation.ts';
import { readChunks } from '../../runtime/agent/task-files/chunks.ts';
import { type DownloadTicket, downloadPath } from '../model/relay-protocol.ts';
import type { Principal } from './authentication.ts';
import { downloadRequest, openSource, type Source } from './download-source.ts';
import type { RequestClient } from './request-client.ts';

export interface DownloadsDeps {
  readonly requests: Pick<RequestClient, 'createCaller' | 'getHolder'>;
  readonly clock: Clock;
  readonly log: Logger;
}

interface Download {
  readonly name: string;
  readonly source: Source;
  /** Aborting it ends the reads, and frees the user's place. */
  readonly controller: AbortController;
}

const TICKET_MS = 30_000;
/** The replies share a NATS connection with the master's session, which they must not delay. */
const READ_BYTES_MAX = 256 * 1024;

const downloadLimit = new SharedLimit({
  what: 'downloads at this master',
  limit: limits.webUiDownloads,
  code: 'TOO_MANY_REQUESTS',
  remedy: 'wait for one to end, or use "mesozoo cp"',
});

export class Downloads {
  private readonly deps: DownloadsDeps;
  private readonly byTicket = new Map<string, Download>();
  private readonly counts = new OwnerCounts();

  constructor(deps: DownloadsDeps) {
    this.deps = deps;
  }

  /** Rejects with a MesozooError if the user may not read the source, or it cannot be read. */
  async prepare(
    { owner, address }: Pick<Principal, 'owner' | 'address'>,
    body: unknown,
  ): Promise<DownloadTicket> {
    const { requests, clock } = this.deps;
    const request = parseRequest(downloadRequest, body);
    const controller = new AbortController();
    const call = requests.createCaller(owner, `web-ui:${address}`);
    const source = await openSource(call, request, controller.signal);
    downloadLimit.require(this.counts, await requests.getHolder(owner));
    this.counts.add(owner, 1);
    controller.signal.addEventListener('abort', () => this.counts.add(owner, -1));
    const ticket = randomBytes(24).toString('base64url');
    this.byTicket.set(ticket, { name: request.name, source, controller });
    clock.after(TICKET_MS, () => this.byTicket.delete(ticket) && controller.abort());
    return { path: `${downloadPath}?ticket=${ticket}`, from: source.from, to: source.to };
  }

  /** Never rejects. */
  async send(ticket: string, reply: HttpReply): Promise<void> {
    const download = this.byTicket.get(ticket);
    if (download === undefined)
      return reply(textResponse(404, 'This link has expired or was used. Press Download again.'));
    this.byTicket.delete(ticket);
    const { name, source, controller } = download;
    let resume: (() => void) | undefined;
    const stream = reply.stream(buildHead(name), {
      drained: () => resume?.(),
      gone() {
        controller.abort();
        resume?.();
      },
    });
    const read = (offset: number, length: number) =>
      source.read(offset, Math.min(length, READ_BYTES_MAX));
    try {
      for await (const data of readChunks(read, source.from, source.to)) {
        if (controller.signal.aborted) return;
        stream.write(data);
        if (stream.waitingBytes > 0)
          await new Promise<void>((resolve) => {
            resume = resolve;
          });
      }
      stream.end();
    } catch (error) {
      if (!controller.signal.aborted) this.deps.log.warn('a download has failed', { name, error });
      stream.abort();
    } finally {
      controller.abort();
    }
  }
}

/**
 * The response has no length, so that only its last chunk completes it. Chromium reports success
 * for a download that is shorter than its Content-Length.
 */
function buildHead(name: string): HttpHead {
  // RFC 8187 allows fewer characters than a URL does.
  const encoded = encodeURIComponent(name.toWellFormed()).replace(
    /['()*]/g,
    (character) => `%${character.charCodeAt(0).toString(16)}`,
  );
  return {
    status: 200,
    // The content must never be rendered: it would run with the origin of the web UI.
    contentType: 'application/octet-stream',
    headers: {
      'content-disposition': `attachment; filename*=UTF-8''${encoded}`,
      'content-security-policy': "default-src 'none'; sandbox allow-downloads",
      'x-content-type-options': 'nosniff',
      'cache-control': 'no-store',
    },
  };
}
