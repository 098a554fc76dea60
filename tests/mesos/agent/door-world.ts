/** An agent with fake processes, asked at its HTTP door. It runs `plain.1`, and `terminal.1` in a terminal. */

import type { AgentOptions } from '../../../actors/agent/model/options.ts';
import { AgentWorld } from '../../../actors/agent/testing/world.ts';
import type {
  Http,
  HttpHead,
  HttpReply,
  HttpStreamHandlers,
  HttpUploadHandlers,
} from '../../../actors/ports/actor.ts';
import { getBodyChunks } from '../../../actors/shared/http/responses.ts';
import { deriveContainerId } from '../../../actors/shared/scheduler/container-status.ts';
import { assert } from '../../../protocol/core/errors.ts';
import type { AttemptId } from '../../../protocol/core/ids.ts';
import { Answer, completed, type Request } from '../answer.ts';

type Door = Parameters<Http['listen']>[1];

export const idOf = (attemptId: string) => deriveContainerId({ attemptId: attemptId as AttemptId });

/** With what the network would do in the test's hands. */
class Asked extends Answer {
  waitingBytes = 0;
  isPaused = false;
  upload: HttpUploadHandlers | undefined;
  stream: HttpStreamHandlers | undefined;
}

export class DoorWorld extends AgentWorld {
  peerAddress = '127.0.0.1';
  private door: Door | undefined;

  constructor(http: Partial<AgentOptions['http']> = {}) {
    super({ http: { host: '0.0.0.0', port: 5051, ...http }, account: { name: 'root', uid: 0 } });
    const listen: Http['listen'] = (_, handler) => {
      this.door = handler;
      return { close: () => undefined };
    };
    this.morePorts = { http: { listen } };
    this.tree.lead('m1', 10);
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

  ask(request: Request): Asked {
    return askDoor(this.door!, request, () => this.run(0), this.peerAddress);
  }
}

/** An upload stays open behind its body. */
export function askDoor(
  door: Door,
  request: Request,
  settle: () => void,
  peerAddress = '127.0.0.1',
): Asked {
  const { method, path, headers, body } = completed(request);
  const { pathname, searchParams } = new URL(path, 'http://localhost');
  const asked: Asked = new Asked(() => {
    if (!asked.isEnded) {
      asked.stream?.gone();
      asked.upload?.end(false);
    }
    settle();
  });
  const upload = {
    read: (handlers: HttpUploadHandlers) => Object.assign(asked, { upload: handlers }),
    pause: () => Object.assign(asked, { isPaused: true }),
    resume: () => Object.assign(asked, { isPaused: false }),
  };
  door(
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
    replyTo(asked),
  );
  settle();
  asked.upload?.data(body);
  settle();
  return asked;
}

function replyTo(asked: Asked): HttpReply {
  const begin = ({ status, contentType, headers }: HttpHead) => {
    assert(asked.status === undefined, 'a request is answered once');
    Object.assign(asked, { status, headers: { ...headers, 'content-type': contentType } });
  };
  const write = (bytes: Uint8Array) => asked.chunks.push({ afterMs: 0, bytes });
  const end = () => Object.assign(asked, { isEnded: true });
  const reply: HttpReply = (answer) => {
    begin(answer);
    getBodyChunks(answer).forEach(write);
    end();
  };
  reply.stream = (head, handlers) => {
    begin(head);
    asked.stream = handlers;
    return {
      get waitingBytes() {
        return asked.waitingBytes;
      },
      write,
      end,
      abort: () => Object.assign(asked, { isClosed: true }),
    };
  };
  return reply;
}
