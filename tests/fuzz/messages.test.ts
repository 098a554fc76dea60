/** What arrives on sockets. */

import { EventEmitter } from 'node:events';
import { setImmediate } from 'node:timers/promises';
import dns from 'dns-packet';
import { launchMessage } from '#actors/agent/testing/world.ts';
import { DigestMd5Server, digestMd5 } from '#actors/coord/api/zookeeper/sasl/digest-md5.ts';
import { parseServerLine } from '#actors/coord/membership/server-lines.ts';
import { MemoryHistory } from '#actors/framework/tasks/history/memory-store.ts';
import { HistoryReplica } from '#actors/framework/tasks/history/replica.ts';
import { SecretReplica } from '#actors/master/auth/secrets/replica.ts';
import { createTestSource } from '#actors/master/sources/testing/test-source.ts';
import { parseBasicLogin } from '#actors/shared/http/passwords.ts';
import { VirtualWorld } from '#actors/testing/virtual-world.ts';
import { encodeReply } from '#cli/slurm/pmi/codec.ts';
import { PmiServer } from '#cli/slurm/pmi/server.ts';
import { splitMasterMessage, toBatch } from '#protocol/agents/batches.ts';
import { readMasterMessage } from '#protocol/agents/messages.ts';
import { decode, encode, pack } from '#protocol/core/codec.ts';
import type { MasterId } from '#protocol/core/ids.ts';
import {
  decodeMessage,
  encodeMessage,
  JSON_TYPE,
  type MediaType,
  PROTOBUF_TYPE,
} from '#protocol/mesos/codec/codec.ts';
import { RecordReader, toRecord } from '#protocol/mesos/codec/recordio.ts';
import { decodeBatch, encodeBatch, listReferences } from '#protocol/sources/objects.ts';
import { DnsZone } from '#runtime/proxy/dns-zone.ts';
import { ProtocolDetector } from '#runtime/proxy/observers/detector.ts';
import type { Observer } from '#runtime/proxy/observers/observer.ts';
import { buildEntry } from '#runtime/proxy/testing/fixture.ts';
import { parseWatchRequest } from '#web/server/inspector/event-hub.ts';
import { Relay, type RelayDeps } from '#web/server/relay.ts';
import { RequestClient } from '#web/server/request-client.ts';
import { fuzz, type Target } from './fuzzer.ts';

const errors = ['BAD_REQUEST'] as const;
const ignore = () => undefined;
const request = {
  path: '/ü',
  version: -1,
  atMs: 2 ** 40,
  acl: [{ id: 'a', on: true }],
  data: null,
};
const info = decodeMessage('TaskInfo', encode(launchMessage('a.1').info, 'json'), JSON_TYPE);

const sasl = { user: 'bob', password: 'p', realm: 'r', nonce: 'n', cnonce: 'c', uri: 'zk/r' };
const digest = digestMd5({ ...sasl, authzid: undefined }, 'AUTHENTICATE');
const zone = new DnsZone();
zone.update([buildEntry([], [80, 81])]);

function buildMesosTarget(type: MediaType): Target {
  return {
    samples: [encodeMessage('TaskInfo', info, type)],
    parse: (bytes) => encodeMessage('TaskInfo', decodeMessage('TaskInfo', bytes, type), JSON_TYPE),
    errors,
  };
}

/** Delivers each input to the replicas of a new master. */
function buildReplicationTarget(subject: string, messages: readonly object[]): Target {
  return {
    samples: messages.map((message) => pack({ ...message, from: 'm2', format: 1 })),
    parse(bytes) {
      const world = new VirtualWorld();
      const ports = {
        ...world.ports('m1'),
        history: new MemoryHistory((run) => world.clock.after(0, run)),
      };
      const options = { cluster: 'mz', masterId: 'm1' as MasterId };
      new HistoryReplica(ports, options);
      new SecretReplica(ports, options).start();
      world.ports('m2').transport.publish(subject, bytes);
      world.run(100);
    },
  };
}

const watermark = { epoch: 1, upTo: 1, untilMs: 2 ** 50 };
const record = { epoch: 1, serial: 1, id: 'a', state: 'TASK_FAILED', digest: '', keyUntilMs: 1 };

fuzz({
  'history replication': buildReplicationTarget('mz.history.all', [
    { type: 'has', watermarks: [watermark], tasks: 1, bytes: 1 },
    { type: 'fetch', epoch: 1, after: 0 },
    { type: 'records', after: 0, watermark, records: [record] },
  ]),
  'secret replication': buildReplicationTarget('mz.secrets.all', [
    { type: 'has', ids: ['a'.repeat(32)], wantsReply: true },
    { type: 'put', id: 'a'.repeat(32), sealed: 'text', usedAtMs: 1 },
  ]),
  "a batch of a source's objects": {
    samples: [encodeBatch([...createTestSource({ a: 'a', 'b/c': '' }).objects.values()])],
    parse: (bytes) => decodeBatch(bytes).map(listReferences),
    errors,
  },
  "inspector's watch request": { samples: [{ watch: ['task.a'] }], parse: parseWatchRequest },
  'NATS request': {
    samples: [request, encode({ ...request, data: Uint8Array.of(1, 2) }, 'msgpack')],
    parse: decode,
    errors,
    runs: 500,
  },
  "master's message to an agent": {
    samples: [['a.1'], ['a.1', 'b.1']].map((ids) =>
      pack({ ...toBatch(ids.map((id) => launchMessage(id))), epoch: 1, masterId: 'master-1' }),
    ),
    parse: (bytes) => splitMasterMessage(readMasterMessage(bytes)),
    errors,
  },
  'server line of a reconfig': {
    samples: ['server.1=[::1]:2888:3888:observer;0.0.0.0:2181', 'server.2=b:1:2;3'],
    parse: (bytes) => parseServerLine(String(bytes)),
    errors: ['BAD_REQUEST', 'MARSHALLING_ERROR'],
  },
  'SASL DIGEST-MD5': {
    samples: [
      `charset=utf-8,username="b\\ob",realm="r",nonce="n",nc=00000001,cnonce="c",digest-uri="zk/r",response=${digest}`,
    ],
    parse(bytes) {
      const server = new DigestMd5Server({
        ...sasl,
        protocol: 'zk',
        users: new Map([['bob', 'p']]),
      });
      server.evaluate(Buffer.alloc(0));
      server.evaluate(bytes);
    },
  },
  'Mesos protobuf': buildMesosTarget(PROTOBUF_TYPE),
  'Mesos JSON': buildMesosTarget(JSON_TYPE),
  RecordIO: {
    samples: [
      Buffer.concat(['one', '', 'three '.repeat(3)].map((text) => toRecord(Buffer.from(text)))),
    ],
    parse(bytes) {
      const reader = new RecordReader(2 ** 20);
      for (let at = 0; at < bytes.length; at += 7) reader.push(bytes.subarray(at, at + 7));
    },
    errors: ['BAD_REQUEST', 'PAYLOAD_TOO_LARGE'],
  },
  'HTTP Authorization': {
    samples: [`Basic ${btoa('alice:secret')}`],
    parse: (bytes) => parseBasicLogin(String(bytes)),
  },
  "web UI's request": {
    samples: [{ id: 1, endpoint: 'task.get', body: { taskId: 'a' }, timeoutMs: 1000 }],
    parse(bytes) {
      const ports = { ...new VirtualWorld().ports('master'), cluster: 'mz' };
      const socket = Object.assign(new EventEmitter(), { send: ignore, close: ignore });
      const principal = { owner: 'alice', address: '::1', reauthenticate: async () => true };
      const deps = { ...ports, socket, principal, requests: new RequestClient(ports) };
      new Relay({ ...deps, session: async () => ({}) } as unknown as RelayDeps).start();
      socket.emit('message', bytes);
      // An error would be an unhandled rejection, which fails the run.
      return setImmediate();
    },
  },
  'connections that the proxy observes': {
    // "|" separates the turns of client and server.
    samples: [
      'GET / HTTP/1.1\r\n\r\n|HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n1\r\nx\r\n0\r\n\r\n',
      'GET / HTTP/1.1\r\n\r\n|HTTP/1.1 101 OK\r\nUpgrade: websocket\r\n\r\n\x81\x7e\0\x01x\x82\x7f',
      'PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x01\x04\0\0\0\x01|\0\0\x05\0\0\0\0\0\x01\0\0\0\0\0',
      '\0\0\0\x08\x04\xd2\x16\x2f|N|\0\0\0\x09\0\x03\0\0\0|Z\0\0\0\x05I|Q\0\0\0\x05\0|C\0\0\0\x05x',
    ].map((sample) => Buffer.from(sample, 'latin1')),
    parse(bytes) {
      let observer: Observer = new ProtocolDetector((next) => {
        observer = next;
      });
      for (const [turn, text] of bytes.toString('latin1').split('|').filter(Boolean).entries()) {
        // A protocol is recognized only if its first message arrives in one piece.
        const step = turn > 0 && bytes.length % 2 === 0 ? 1 + (bytes.length % 7) : text.length;
        for (let at = 0; at < text.length; at += step) {
          const chunk = Buffer.from(text.slice(at, at + step), 'latin1');
          observer.getReplay?.(chunk);
          observer[turn % 2 === 0 ? 'onClientData' : 'onServerData'](chunk);
          observer.getActivity();
        }
        observer.takeGoAway?.();
        observer.getCloseMessage?.();
      }
    },
  },
  DNS: {
    samples: (['A', 'SRV'] as const).map((type) =>
      dns.encode({
        questions: [{ type, name: 'web.service.mesozoo' }],
        additionals: [{ type: 'OPT', name: '.', udpPayloadSize: 1232 } as dns.OptAnswer],
      }),
    ),
    parse: (bytes) => zone.respond(bytes, 'udp'),
  },
  PMI: {
    samples: (
      [
        [1, 'init put barrier_in get finalize abort'],
        [2, 'fullinit kvs-put kvs-fence kvs-get info-getnodeattr info-putnodeattr abort'],
      ] as const
    ).map(([version, commands]) =>
      commands
        .split(' ')
        .map((cmd) => encodeReply(version, { cmd, key: 'k', value: 'a;b', wait: 'TRUE' }))
        .join(''),
    ),
    parse(bytes) {
      const server = new PmiServer({ name: 'job', nodes: ['a'], send: ignore, onFailure: ignore });
      server.receive(0, bytes.toString('latin1'));
    },
  },
});
