/** A client of etcd's gRPC API. It loads the adapter's packages, which the root does not install. */
import { createRequire } from 'node:module';
import { join } from 'node:path';
import type { Duplex } from 'node:stream';
import { adapterDirectory } from './programs.ts';

export interface KeyValue {
  key: Buffer;
  value: Buffer;
  mod_revision: number;
  lease: number;
}
export interface WatchEvent {
  type: 'Put' | 'Delete';
  kv: KeyValue;
  prev_kv: KeyValue | null;
}
/** The fields of all replies that the tests read. */
export interface Reply {
  header: { revision: number; member_id: number };
  kvs: KeyValue[];
  count: number;
  succeeded: boolean;
  responses: { response_range: Reply }[];
  ID: number;
  leader: number;
  watch_id: number;
  created: boolean;
  canceled: boolean;
  compact_revision: number;
  events: WatchEvent[];
}

export const ALL_KEYS = { key: Buffer.of(0), range_end: Buffer.of(0) };

/** With `longs: String`, 64-bit integers are exact, and are strings despite the types above. */
export function connectEtcd(address: string, longs: typeof Number | typeof String = Number) {
  const require = createRequire(join(adapterDirectory, 'package.json'));
  const grpc = require('@grpc/grpc-js');
  const options = { keepCase: true, longs, enums: String, defaults: true };
  const definitions = require('@grpc/proto-loader').loadSync(
    require.resolve('etcd3/proto/rpc.proto'),
    options,
  );
  const client = new grpc.Client(address, grpc.credentials.createInsecure(), {
    'grpc.max_receive_message_length': -1,
    'grpc.initial_reconnect_backoff_ms': 100,
    'grpc.max_reconnect_backoff_ms': 100,
    'grpc.enable_http_proxy': 0,
    'grpc.enable_channelz': 0,
    'grpc.enable_retries': 0,
    'grpc.use_local_subchannel_pool': 1,
  });
  const findMethod = (name: string) => {
    const [service, method] = name.split('.');
    const { path, requestSerialize, responseDeserialize } =
      definitions[`etcdserverpb.${service}`][method!];
    return [path, requestSerialize, responseDeserialize];
  };
  /** `name` is such as `KV.Range`. Rejects with an error that has `code` and `details`. */
  const call = (name: string, request: object) =>
    new Promise<Reply>((resolve, reject) =>
      client.makeUnaryRequest(...findMethod(name), request, (error: Error | null, reply: Reply) =>
        error ? reject(error) : resolve(reply),
      ),
    );
  /** The API server's transaction. A `revision` of 0 expects that the key is absent. */
  const change = (key: Buffer, revision: number, operation: object) =>
    call('KV.Txn', {
      compare: [{ key, target: 'Mod', mod_revision: revision }],
      success: [operation],
      failure: [{ request_range: { key } }],
    });
  const openWatch = (request: object): Duplex => {
    const stream: Duplex = client.makeBidiStreamRequest(...findMethod('Watch.Watch'));
    stream.write({ create_request: request });
    return stream;
  };
  return {
    call,
    openWatch,
    put: (name: string, value: string | Buffer, revision = 0, lease = 0) => {
      const key = Buffer.from(name);
      return change(key, revision, { request_put: { key, value: Buffer.from(value), lease } });
    },
    remove: (name: string, revision: number) =>
      change(Buffer.from(name), revision, { request_delete_range: { key: Buffer.from(name) } }),
    get: async (name: string) => (await call('KV.Range', { key: Buffer.from(name) })).kvs[0],
    /** Collects the events of a watch until one has `lastRevision`, or the watch is cancelled. */
    async readHistory(request: object, lastRevision: number) {
      const stream = openWatch(request).on('error', () => undefined);
      const events: WatchEvent[] = [];
      let compactedAt: number | undefined;
      for await (const reply of stream.iterator({ destroyOnReturn: false })) {
        events.push(...reply.events);
        if (reply.canceled) compactedAt = reply.compact_revision;
        if (reply.canceled || Number(events.at(-1)?.kv.mod_revision) >= lastRevision) break;
      }
      cancelWatch(stream);
      return { events, compactedAt };
    },
    close: (): void => client.close(),
  };
}

export type EtcdClient = ReturnType<typeof connectEtcd>;

export function cancelWatch(stream: Duplex): void {
  (stream.on('error', () => undefined) as Duplex & { cancel(): void }).cancel();
}
