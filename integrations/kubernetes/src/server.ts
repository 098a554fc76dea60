/** The gRPC server, on a Unix socket. */
import { spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { lstatSync, mkdirSync, openSync, rmSync } from 'node:fs';
import { connect } from 'node:net';
import { dirname } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import * as grpc from '@grpc/grpc-js';
import { loadSync } from '@grpc/proto-loader';
import { createCalls } from './calls.ts';
import { createEtcdError, FatalError } from './errors.ts';
import type { Sequencer } from './sequencer.ts';
import { serveWatches } from './watch.ts';

/** Of the package etcd3, only etcd's protocol definition and its types are used. */
const PROTO_FILE = fileURLToPath(import.meta.resolve('etcd3/proto/rpc.proto'));
const SOCKET_PATH_BYTES_MAX = 107;

/** Resolves with a function that stops the server once the calls in progress have been answered. */
export async function listen(sequencer: Sequencer, socket: string): Promise<() => Promise<void>> {
  const definitions = loadSync(PROTO_FILE, { keepCase: true, longs: Number, defaults: true });
  const calls: Record<string, (request: never) => Promise<object>> = createCalls(sequencer);
  const handlers: grpc.UntypedServiceImplementation = {
    Watch: (stream: grpc.ServerDuplexStream<object, object>) => serveWatches(sequencer, stream),
  };
  for (const [name, call] of Object.entries(calls))
    handlers[name] = ({ request }: { request: unknown }, send: grpc.sendUnaryData<object>) =>
      Promise.try(call, request as never).then((reply) => send(null, reply), send);
  const server = new grpc.Server({ 'grpc.enable_channelz': 0 });
  // The library answers any other call with "The server does not implement the method NAME".
  for (const name of ['KV', 'Watch', 'Lease', 'Maintenance'])
    server.addService(definitions[`etcdserverpb.${name}`] as grpc.ServiceDefinition, handlers);
  await prepareSocket(socket);
  const credentials = grpc.ServerCredentials.createInsecure();
  await promisify(server.bindAsync).call(server, `unix:${socket}`, credentials);
  return () => {
    sequencer.emit('interrupted', createEtcdError('stopped'));
    return promisify(server.tryShutdown).call(server);
  };
}

/** Removes the socket of a killed adapter. A lock, held until exit, stops a simultaneous start. */
async function prepareSocket(path: string): Promise<void> {
  if (Buffer.byteLength(path) > SOCKET_PATH_BYTES_MAX)
    throw new FatalError(`${path} is too long: a socket's limit is ${SOCKET_PATH_BYTES_MAX} bytes`);
  mkdirSync(dirname(path), { recursive: true });
  if (lstatSync(path, { throwIfNoEntry: false })?.isSocket() === false)
    throw new FatalError(`${path} is not a socket: choose another path`);
  const lock = spawnSync('flock', ['--nonblock', '0'], { stdio: [openSync(`${path}.lock`, 'a')] });
  const outcome = await once(connect(path), 'connect').catch((error) => error.code);
  if (lock.status !== 0 || !['ENOENT', 'ECONNREFUSED'].includes(outcome))
    throw new FatalError(`${path} is in use: stop its process, or choose another path`);
  rmSync(path, { force: true });
}
