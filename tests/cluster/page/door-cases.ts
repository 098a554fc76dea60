/** The page's server, without a browser: what it serves, whom it lets in, and what it passes on. */
import { once } from 'node:events';
import { request } from 'node:http';
import { expect, onTestFinished, test } from 'vitest';
import { type ClientOptions, WebSocket } from 'ws';
import { limits } from '../../../protocol/core/limits.ts';
import { closeCodes, type Session } from '../../../web/model/link-wire.ts';
import { refusedCode } from '../../../web/model/wire.ts';
import { patiently } from '../harness.ts';
import { patient, type World } from './world.ts';

export function doorCases(world: () => World): void {
  const hostOf = (master: number) => `localhost:${world().cluster.pagePorts.masters[master]}`;

  function socketTo(master: number, path: string, options?: ClientOptions): WebSocket {
    const socket = new WebSocket(`ws://${hostOf(master)}${path}`, options);
    onTestFinished(() => socket.on('error', () => undefined).terminate());
    return socket;
  }

  async function link(master = 0, query = '', options?: ClientOptions, greeting = {}) {
    const socket = socketTo(master, `/web/link${query}`, options);
    await once(socket, 'open');
    const say = async (message: object) => {
      socket.send(JSON.stringify(message));
      return JSON.parse(String((await once(socket, 'message'))[0])).reply;
    };
    const session: Session = await say(greeting);
    return {
      socket,
      session,
      ask: (ask: string, body = {}) => say({ id: 1, ask, body, timeoutMs: 30_000 }),
    };
  }

  test(
    'each master serves the page, and nothing of its server or the machine',
    patient,
    async () => {
      for (const master of [0, 1]) {
        const page = await fetch(`http://${hostOf(master)}/`);
        expect(await page.text()).toContain('/web/cluster/main.ts');
        expect(page.headers.get('content-security-policy')).toMatch(
          /^default-src 'none'; script-src 'self'/,
        );
        expect(await (await link(master)).ask('policy.get')).toMatchObject({ policy: 'fcfs' });
      }
      const script = await (await fetch(`http://${hostOf(0)}/web/cluster/main.ts`)).text();
      expect(script, 'one script for all views').toContain('Needs a look');
      for (const path of [
        '/web/server/front.ts',
        '/web/..%2Fpackage.json',
        '/protocol/core/codec.ts',
        '/web/lib/ws/index.js',
      ])
        expect((await fetch(`http://${hostOf(0)}${path}`)).status, path).toBe(404);
    },
  );

  test("who offers HTTP/2, as Java's client does, gets an ordinary answer", patient, async () => {
    const headers = { connection: 'Upgrade', upgrade: 'h2c' };
    const [answer] = await once(request(`http://${hostOf(0)}/`, { headers }).end(), 'response');
    expect(answer.resume().statusCode).toBe(200);
  });

  test(
    'a page of another origin gets in only with the pass of its own origin',
    patient,
    async () => {
      const origin = `http://${hostOf(0)}`;
      const pass = `?pass=${(await link(0, '', { origin })).session.pass}`;
      expect((await link(1, pass, { origin })).session.owner).toBe('local');
      await expect(link(1, '', { origin })).rejects.toThrow('403');
      await expect(link(1, pass, { origin: 'http://localhost:1' })).rejects.toThrow('403');
      await expect(link(1, pass, { origin, headers: { host: 'other.example' } })).rejects.toThrow(
        '403',
      );
    },
  );

  test(
    'only what is listed is passed on, and what is no request ends the link',
    patient,
    async () => {
      const { ask } = await link();
      for (const name of [
        'quorum.state',
        'agent.to.a',
        'znode.delete',
        'task.at.files-a.b',
        'task.*',
      ])
        expect((await ask(name)).error.message, name).toContain('a page cannot ask');
      for (const [garbage, code] of [
        ['{"id":', closeCodes.malformed],
        ['x'.repeat(limits.pageRequestBytes + 1), 1009],
      ] as const) {
        const { socket } = await link();
        socket.send(garbage);
        expect((await once(socket, 'close'))[0]).toBe(code);
      }
      expect(await ask('policy.get')).toMatchObject({ policy: 'fcfs' });
    },
  );

  test(
    'a user asks in his own name, and gets no statecharts; a wrong password gets nothing',
    patient,
    async () => {
      const { password } = await world().ask<{ password: string }>('user.add', { name: 'bob' });
      const greetingOf = (secret: string) => ({ authorization: `Basic ${btoa(`bob:${secret}`)}` });
      const closeOf = async (path: string, greeting: object) => {
        const socket = socketTo(0, path);
        const heard: unknown[] = [];
        socket.on('open', () => socket.send(JSON.stringify(greeting)));
        socket.on('message', (data) => heard.push(data));
        return [(await once(socket, 'close'))[0], ...heard];
      };
      // Masters hear of a new user from the tree.
      for (const master of [0, 1]) {
        const headers = greetingOf(password);
        const status = async () =>
          (await fetch(`http://${hostOf(master)}/whoami`, { headers })).status;
        await expect.poll(status, patiently).toBe(200);
      }
      const { ask } = await link(1, '', {}, greetingOf(password));
      expect((await ask('role.apply', { policy: { policy: 'lrf' } })).error.code).toBe(
        'NOT_ALLOWED',
      );
      expect(await world().ask('user.audit', { who: 'bob' })).toMatchObject({
        entries: [{ what: 'role.apply', from: expect.stringContaining('page') }],
      });
      expect(await closeOf('/web/live', greetingOf(password))).toEqual([refusedCode]);
      for (const path of ['/web/link', '/web/live'])
        expect(
          await closeOf(path, greetingOf(password.slice(0, -8).padEnd(password.length, '0'))),
        ).toEqual([closeCodes.unknownPerson]);
    },
  );

  test('sockets that say nothing keep no page out', patient, async () => {
    for (let count = 0; count <= limits.pagesOpen; count++)
      await once(socketTo(0, '/web/link'), 'open');
    expect((await link()).session.owner).toBe('local');
  });
}
