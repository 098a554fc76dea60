/**
 * Middleware that serves the web UI (`/`, its files and its WebSockets) in front of a master's HTTP
 * API. The rest of the server is loaded on the first such request.
 */
import type { IncomingMessage } from 'node:http';
import type { Socket } from 'node:net';
import type { Http, HttpReply, HttpRequest } from '../../actors/ports/actor.ts';
import { textResponse } from '../../actors/shared/http/responses.ts';
import type { NodeHttp } from '../../runtime/net/http/http.ts';
import { downloadPath } from '../model/relay-protocol.ts';
import type { WebUiServer, WebUiServerOptions } from './web-ui-server.ts';

const isWebUiPath = (path: string) => path === '/' || path.startsWith('/web/');

export function withWebUi(http: NodeHttp, options: WebUiServerOptions): Http & { close(): void } {
  let loading: Promise<WebUiServer> | undefined;
  let loaded: WebUiServer | undefined;
  const loadServer = () => {
    loading ??= import('./web-ui-server.ts').then(({ WebUiServer }) => {
      loaded = new WebUiServer(options);
      return loaded;
    });
    return loading;
  };
  // A failure of the web UI must not stop the master.
  const logFailure = (error: unknown) => options.log.error('cannot serve the web UI', { error });
  return {
    listen(address, api, cannotListen) {
      const receive = (request: HttpRequest, reply: HttpReply) => {
        if (!isWebUiPath(request.path) || !['GET', 'HEAD'].includes(request.method))
          return api(request, reply);
        void loadServer()
          .then(async (ready) =>
            request.path === downloadPath && request.method === 'GET'
              ? ready.downloads.send(request.query.get('ticket') ?? '', reply)
              : reply(await ready.handleRequest(request)),
          )
          .catch((error) => {
            logFailure(error);
            reply(textResponse(500, "Cannot serve the web UI: see the master's log"));
          });
      };
      const names = [address.host, ...(address.ownNames ?? [])];
      const open = (request: IncomingMessage, socket: Socket, head: Buffer) =>
        void loadServer()
          .then((ready) => ready.handleUpgrade({ request, socket, head, names, api }))
          .catch((error) => {
            logFailure(error);
            socket.destroy();
          });
      return http.listen(address, receive, cannotListen, { accepts: isWebUiPath, open });
    },
    close() {
      loaded?.close();
      http.close();
    },
  };
}
