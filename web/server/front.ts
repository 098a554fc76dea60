/**
 * Puts the cluster's page before a master's HTTP door: `/`, its files, and its WebSockets. Only this file is loaded until
 * somebody asks for one of them.
 */
import type { IncomingMessage } from 'node:http';
import type { Socket } from 'node:net';
import type { Http, HttpReply, HttpRequest } from '../../actors/ports/actor.ts';
import { textAnswer } from '../../actors/shared/http/answers.ts';
import type { NodeHttp } from '../../runtime/net/http/http.ts';
import type { MasterPage, MasterPageOptions } from './master-page.ts';

const isOfPage = (path: string) => path === '/' || /^\/(web|protocol)\//.test(path);

export function withPage(http: NodeHttp, options: MasterPageOptions): Http & { close(): void } {
  let loading: Promise<MasterPage> | undefined;
  let loaded: MasterPage | undefined;
  const page = () => {
    loading ??= import('./master-page.ts').then(({ MasterPage }) => {
      loaded = new MasterPage(options);
      return loaded;
    });
    return loading;
  };
  // The master goes on without its page.
  const failed = (error: unknown) => options.log.error('the page cannot be served', { error });
  return {
    listen(address, door, cannotListen) {
      const receive = (request: HttpRequest, reply: HttpReply) => {
        if (!isOfPage(request.path) || !['GET', 'HEAD'].includes(request.method))
          return door(request, reply);
        void page()
          .then((ready) => ready.answer(request))
          .catch((error) => {
            failed(error);
            return textAnswer(500, "The page cannot be served: see the master's log");
          })
          .then(reply);
      };
      const names = [address.host, ...(address.ownNames ?? [])];
      const open = (request: IncomingMessage, socket: Socket, head: Buffer) =>
        void page()
          .then((ready) => ready.open({ request, socket, head, names, door }))
          .catch((error) => {
            failed(error);
            socket.destroy();
          });
      return http.listen(address, receive, cannotListen, { takes: isOfPage, open });
    },
    close() {
      loaded?.close();
      http.close();
    },
  };
}
