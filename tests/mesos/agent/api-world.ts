/**
 * Fixture for the agent's HTTP API: an agent with fake processes. It runs the attempts `plain.1`
 * and, in a terminal, `terminal.1`.
 */

import type { AgentOptions } from '#actors/agent/model/options.ts';
import { AgentWorld } from '#actors/agent/testing/world.ts';
import type {
  Http,
  HttpHead,
  HttpReply,
  HttpStreamHandlers,
  HttpUploadHandlers,
} from '#actors/ports/actor.ts';
import { getBodyChunks } from '#actors/shared/http/responses.ts';
import { deriveContainerId } from '#actors/shared/scheduler/container-status.ts';
import { assert } from '#protocol/core/errors.ts';
import type { AttemptId } from '#protocol/core/ids.ts';
import { normalizeRequest, type Request, TestResponse } from '../http-response.ts';

type HttpHandler = Parameters<Http['listen']>[1];

export const toContainerId = (attemptId: string) =>
  deriveContainerId({ attemptId: attemptId as AttemptId });

/** A response whose flow control is driven by the test instead of by a socket. */
class ControlledResponse extends TestResponse {
  waitingBytes = 0;
  isPaused = false;
  upload: HttpUploadHandlers | undefined;
  stream: HttpStreamHandlers | undefined;
}

export class AgentApiWorld extends AgentWorld {
  peerAddress = '127.0.0.1';
  private httpHandler: HttpHandler | undefined;

  constructor(http: Partial<AgentOptions['http']> = {}) {
    super({ http: { host: '0.0.0.0', port: 5051, ...http }, account: { name: 'root', uid: 0 } });
    const listen: Http['listen'] = (_, handler) => {
      this.httpHandler = handler;
      return { close: () => undefined };
    };
    this.morePorts = { http: { listen } };
    this.lead('m1', 10);
    this.restart();
    const environment = { variables: [{ name: 'TOKEN', value: 'top-secret' }] };
    const command = { value: 'run secret', user: 'anna', environment };
    const health_check = { type: 'COMMAND', command, delay_seconds: 3600 };
    this.launch('plain.1', { info: { command, health_check } });
    this.launch('terminal.1', {
      info: { container: { tty_info: { window_size: { columns: 80, rows: 24 } } } },
    });
    this.run(20);
  }

  request(request: Request): ControlledResponse {
    return callHandler(this.httpHandler!, request, () => this.run(0), this.peerAddress);
  }
}

/** Calls an HTTP handler directly. A streaming upload stays open after its body is delivered. */
export function callHandler(
  httpHandler: HttpHandler,
  request: Request,
  settle: () => void,
  peerAddress = '127.0.0.1',
): ControlledResponse {
  const { method, path, headers, body } = normalizeRequest(request);
  const { pathname, searchParams } = new URL(path, 'http://localhost');
  const response: ControlledResponse = new ControlledResponse(() => {
    if (!response.isEnded) {
      response.stream?.gone();
      response.upload?.end(false);
    }
    settle();
  });
  const upload = {
    read: (handlers: HttpUploadHandlers) => Object.assign(response, { upload: handlers }),
    pause: () => Object.assign(response, { isPaused: true }),
    resume: () => Object.assign(response, { isPaused: false }),
  };
  httpHandler(
    {
      method,
      path: pathname,
      query: new Map(searchParams),
      body,
      headers: new Map(Object.entries(headers).map(([name, value]) => [name.toLowerCase(), value])),
      upload: headers['Content-Type'] === 'application/recordio' ? upload : undefined,
      connection: {
        peerAddress,
        peerPort: 1,
        ownAddress: '127.0.0.1',
        ownPort: 5051,
      },
    },
    createReply(response),
  );
  settle();
  response.upload?.data(body);
  settle();
  return response;
}

function createReply(response: ControlledResponse): HttpReply {
  const begin = ({ status, contentType, headers }: HttpHead) => {
    assert(response.status === undefined, 'a request must get only one response');
    Object.assign(response, { status, headers: { ...headers, 'content-type': contentType } });
  };
  const write = (bytes: Uint8Array) => response.chunks.push({ afterMs: 0, bytes });
  const end = () => Object.assign(response, { isEnded: true });
  const reply: HttpReply = (result) => {
    begin(result);
    getBodyChunks(result).forEach(write);
    end();
  };
  reply.stream = (head, handlers) => {
    begin(head);
    response.stream = handlers;
    return {
      get waitingBytes() {
        return response.waitingBytes;
      },
      write,
      end,
      abort: () => Object.assign(response, { isClosed: true }),
    };
  };
  return reply;
}
