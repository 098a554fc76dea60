/** Serves a DNS zone over UDP and TCP. */
import { createSocket, type Socket } from 'node:dgram';
import { createServer, isIPv6, type Server } from 'node:net';
import { pipeline } from 'node:stream';
import type { DnsZone } from './dns-zone.ts';

const LENGTH_BYTES = 2;
const TCP_IDLE_MS = 10_000;
const TCP_CONNECTIONS_MAX = 1000;
const LOOPBACK = /^(::1$|(::ffff:)?127\.)/;

/** A client repeats a query whose response was lost. */
const ignoreError = () => undefined;

export function bindUdpDns(zone: DnsZone, port: number, host: string): Socket {
  const socket = createSocket(isIPv6(host) ? 'udp6' : 'udp4', (query, from) => {
    const response = zone.respond(query, LOOPBACK.test(from.address) ? 'loopbackUdp' : 'udp');
    // `send` throws for port 0, which a forged datagram can have.
    if (response && from.port > 0) socket.send(response, from.port, from.address, ignoreError);
  });
  return socket.bind(port, host);
}

export function bindTcpDns(zone: DnsZone, port: number, host: string): Server {
  const server = createServer({ allowHalfOpen: true, noDelay: true }, (socket) => {
    socket.setTimeout(TCP_IDLE_MS, () => socket.destroy());
    const chunks = socket.iterator({ destroyOnReturn: false });
    pipeline(respondToStream(zone, chunks), socket, ignoreError);
    socket.on('error', ignoreError);
  });
  server.maxConnections = TCP_CONNECTIONS_MAX;
  return server.listen(port, host);
}

/** Each message follows its length. The stream ends at a message that is no query. */
async function* respondToStream(zone: DnsZone, chunks: AsyncIterable<Buffer>) {
  let pending = Buffer.alloc(0);
  for await (const chunk of chunks) {
    pending = Buffer.concat([pending, chunk]);
    while (pending.length >= LENGTH_BYTES) {
      const end = LENGTH_BYTES + pending.readUInt16BE();
      if (pending.length < end) break;
      const response = zone.respond(pending.subarray(LENGTH_BYTES, end), 'tcp');
      if (response === undefined) return;
      pending = pending.subarray(end);
      yield Buffer.concat([Buffer.of(response.length >> 8, response.length), response]);
    }
  }
}
