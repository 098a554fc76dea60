/** What mesozoo's processes send to their clients and to each other. */
import { once } from 'node:events';
import type { Socket } from 'node:net';
import { Duplex } from 'node:stream';
import { expect } from 'vitest';
import { RequestMultiplexer } from '#actors/client/request-multiplexer.ts';
import { SessionClient } from '#actors/client/session/session-client.ts';
import { FakeCoord } from '#actors/client/testing/fake-coord.ts';
import { decodeMasterAddress } from '#actors/master/config/master-info.ts';
import { EMPTY_CATALOG, mergeCatalogs } from '#actors/ports/service-proxy.ts';
import { VirtualWorld } from '#actors/testing/virtual-world.ts';
import { startRemoteTask } from '#cli/slurm/steps/remote-nodes.ts';
import { onMessage } from '#cli/slurm/steps/wire.ts';
import { pack } from '#protocol/core/codec.ts';
import { isControlRequest, isProxyStatus, receiveMessages } from '#runtime/proxy/control.ts';
import { ProxyServer } from '#runtime/proxy/proxy-server.ts';
import { buildEntry, silentLog } from '#runtime/proxy/testing/fixture.ts';
import { EventHub } from '#web/server/inspector/event-hub.ts';
import { RequestClient } from '#web/server/request-client.ts';
import { fuzz } from './fuzzer.ts';

const ignore = () => undefined;

/** A socket that receives one line and closes. An exception in its reader fails the run. */
function createSocket(line: Buffer): Socket {
  const socket = new Duplex({ allowHalfOpen: false, read: ignore, write: (_, __, done) => done() });
  for (const chunk of [line, '\n', null]) socket.push(chunk);
  return socket as Socket;
}

/** A world in which every request gets this reply. */
function createReplyingWorld(bytes: Buffer): VirtualWorld {
  const world = new VirtualWorld();
  const { transport } = world.ports('server');
  transport.subscribe('mz.>', ({ reply }) => void (reply && transport.publish(reply, bytes)));
  return world;
}

/** Runs a session, and passes all that it receives through `replace`. */
function runSession(replace: (payload: Uint8Array) => Uint8Array): void {
  const world = new VirtualWorld();
  new FakeCoord(world);
  const ports = world.ports('client');
  const subscribe = ports.transport.subscribe.bind(ports.transport);
  ports.transport.subscribe = (subject, handle) =>
    subscribe(subject, (delivery) => handle({ ...delivery, payload: replace(delivery.payload) }));
  const client = new SessionClient(ports, {
    cluster: 'mz',
    timeoutMs: 6000,
    reopen: true,
  });
  client.open();
  world.run(10);
  client.request('create', { path: '/a' }, ignore);
  client.request('get', { path: '/a', watch: true }, ignore);
  client.request('children', { path: '/', watch: true }, ignore);
  client.request('delete', { path: '/a' }, ignore);
  client.request('exists', { path: '/a', watch: true }, ignore);
  client.request('get', { path: '/a' }, ignore);
  world.run(2500);
}

const received: Uint8Array[] = [];
runSession((payload) => {
  received.push(payload);
  return payload;
});

const refusal = { error: { code: 'NO_TASK', message: 'no', definite: true } };
const spec = {
  argv: ['id'],
  env: { A: 'b' },
  cwd: '/',
  umask: 18,
  limits: ['1'],
  prolog: '',
  epilog: '',
};
const event = {
  sessionId: 'task.a',
  process: 'm1',
  id: 'run-1',
  createdAt: '1',
  event: { type: 'GO' },
  snapshot: { status: 'active', value: { a: 'b' }, since: 1 },
};

fuzz({
  'replies and events of a session': {
    samples: received,
    parse(bytes, position) {
      let count = 0;
      runSession((payload) => (count++ === position ? bytes : payload));
    },
    runs: 50,
  },
  'reply to a request': {
    samples: [refusal, pack(refusal), { taskId: 'a' }],
    async parse(bytes) {
      const world = createReplyingWorld(bytes);
      const ports = { ...world.ports('client'), cluster: 'mz' };
      new RequestMultiplexer(ports).request('mz.task.get', pack({}), 100, (outcome) => {
        if (outcome.kind === 'error') expect(outcome.error.definite).toBeTypeOf('boolean');
      });
      const webReply = new RequestClient(ports).call('task.get', { taskId: 'a' }, 100);
      world.run(10);
      await webReply;
    },
  },
  "master's election znode": {
    samples: [{ id: 'm1', address: { hostname: 'a', ip: '10.0.0.1', port: 5050 } }],
    parse: decodeMasterAddress,
  },
  'inspection events and replies': {
    samples: [
      ...['actor', 'event', 'snapshot'].map((type) => ({ ...event, type: `@xstate.${type}` })),
      { process: 'm1', runId: 'run' },
      refusal,
    ],
    parse(bytes) {
      const world = createReplyingWorld(bytes);
      new EventHub({ ...world.ports('web'), cluster: 'mz', version: '0' });
      world.ports('m1').transport.publish('mz.inspect.task.a', bytes);
      // Until the process counts as dead.
      world.run(4100);
    },
    runs: 40,
  },
  "proxy's control socket": {
    samples: [
      {
        type: 'apply',
        catalog: { epoch: 1, revision: 2, names: ['web'], entries: [buildEntry([], [81])] },
        settings: { host: '::1', dnsPort: 53 },
      },
      {
        epoch: 1,
        revision: 2,
        report: {
          proxyId: 'p',
          draining: ['a'],
          errors: [{ port: 80, message: 'no' }],
          requests: [],
        },
      },
    ],
    parse(bytes) {
      const socket = createSocket(bytes);
      receiveMessages(socket, async (message) => {
        if (isProxyStatus(message) || !isControlRequest(message) || message.type !== 'apply')
          return;
        const { entries } = mergeCatalogs(EMPTY_CATALOG, message.catalog);
        // Binds no port.
        await new ProxyServer(ignore, silentLog).apply(entries, {
          ...message.settings,
          dnsPort: 0,
        });
      });
      return once(socket, 'close');
    },
  },
  'messages to srun': {
    samples: [
      { type: 'output', stream: 'stdout', dataBase64: 'YQ==' },
      { type: 'pmi', text: 'cmd=init\n' },
      { type: 'pmix', message: { type: 'fence', id: 1, ranks: [0, 1], dataBase64: 'YQ==' } },
      { type: 'ended', end: { status: 256, usage: { userMs: 1, systemMs: 1, maxKiB: 1 } } },
    ],
    async parse(bytes) {
      const handlers = { onPmi: ignore, onPmix: ignore };
      const { status } = await startRemoteTask(createSocket(bytes), spec, ignore, handlers).ended;
      expect(status).toBeTypeOf('number');
    },
  },
  'messages from srun': {
    samples: [
      { type: 'start', spec },
      { type: 'input', dataBase64: 'YQ==' },
      { type: 'signal', signal: 'SIGTERM' },
    ],
    parse(bytes) {
      const socket = createSocket(bytes);
      onMessage(socket, (message) => {
        if (message.type === 'start') expect(message.spec.argv).toBeInstanceOf(Array);
      });
      return once(socket, 'close');
    },
  },
});
