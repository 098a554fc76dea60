import { expect, test } from 'vitest';
import type { HttpStream } from '#actors/ports/actor.ts';
import { httpConformance } from '#tests/conformance/http.ts';
import { Lifetime } from '../core/lifetime.ts';
import { World } from '../world/world.ts';
import type { HttpConnection } from './http.ts';

const ADDRESS = { host: '127.0.0.1', port: 5050 };
const TARGET = { node: 'master', port: ADDRESS.port };

httpConformance('the simulated port', async () => {
  const world = new World({ seed: 1 });
  let clients = 0;
  return {
    http: world.http.attach('master', new Lifetime('master')),
    address: ADDRESS,
    connect() {
      const name = `client${++clients}`;
      const connection = world.http.dial(name, new Lifetime(name), TARGET, () => undefined);
      return clientOver(connection);
    },
    async until(holds) {
      world.runForMs(60_000, holds);
      expect(holds()).toBe(true);
    },
  };
});

function clientOver(connection: HttpConnection) {
  return {
    ask(request: Parameters<HttpConnection['request']>[0]) {
      const answer = {
        status: undefined as number | undefined,
        headers: {},
        bytes: 0,
        text: '',
        isEnded: false,
      };
      connection.request(request, {
        head: (status, headers) => Object.assign(answer, { status, headers }),
        data: (bytes) => {
          answer.bytes += bytes.length;
          if (answer.text.length < 1000) answer.text += new TextDecoder().decode(bytes);
        },
        end: () => {
          answer.isEnded = true;
        },
      });
      return answer;
    },
    pause: () => connection.connection.pause(),
    resume: () => connection.connection.resume(),
    leave: () => connection.disconnect(),
  };
}

test.each(['process', 'host'] as const)(
  'a crash of the server (%s) or of a client is reported to the other side',
  (death) => {
    for (let seed = 1; seed <= 20; seed++) {
      const world = new World({ seed });
      const lives = { master: new Lifetime('master'), client: new Lifetime('client') };
      const told: string[] = [];
      const streams: HttpStream[] = [];
      world.http.attach('master', lives.master).listen(
        ADDRESS,
        (_, reply) =>
          streams.push(
            reply.stream(
              { status: 200, contentType: 'application/json' },
              { gone: () => told.push('the client has gone') },
            ),
          ),
        (reason) => expect.unreachable(reason),
      );
      const connection = world.http.dial('client', lives.client, TARGET, () =>
        told.push('the server has gone'),
      );
      clientOver(connection).ask({ method: 'POST', path: '/' });
      world.runForMs(100);
      expect(streams).toHaveLength(1);
      lives[seed % 2 === 0 ? 'master' : 'client'].end(death);
      world.runForMs(60_000);
      expect(told).toEqual([seed % 2 === 0 ? 'the server has gone' : 'the client has gone']);
    }
  },
);
