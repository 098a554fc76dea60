import { execFile } from 'node:child_process';
import { connect } from 'node:net';
import { buffer } from 'node:stream/consumers';
import { promisify } from 'node:util';
import dns, { type OptAnswer } from 'dns-packet';
import * as fc from 'fast-check';
import { beforeEach, expect, it } from 'vitest';
import { reservePort } from '#tests/support/nats-server.ts';
import { DnsZone } from './dns-zone.ts';
import { buildEntry, createProxyServer, host } from './testing/fixture.ts';

function buildService(name: string, addresses: string[]) {
  const entry = buildEntry(
    [],
    addresses.map((_, index) => 31_000 + index),
  );
  const endpoints = entry.endpoints.map((each) => ({ ...each, address: addresses[each.index]! }));
  return { ...entry, name, endpoints };
}

const entries = [
  buildService('web', ['10.0.0.1', '10.0.0.1', 'fd00::2']),
  buildService('empty', []),
  buildService('ten', Array(10).fill('10.0.0.1')),
  buildService('many', Array(100).fill('10.0.0.1')),
  buildService('huge', Array(1500).fill('10.0.0.1')),
  {
    ...buildService('store', []),
    // Version 2 has its ports in another order. Index 1 is being replaced, and index 2 is starting.
    portNames: { 1: ['client', 'peer'], 2: ['peer', 'client'] },
    endpoints: [
      { id: 'a', index: 0, version: 2, address: '10.0.0.1', ports: [1, 2] },
      { id: 'b', index: 1, version: 1, address: '10.0.0.2', ports: [3, 4] },
    ],
    unreadyPeers: [
      { id: 'c', index: 1, version: 2, address: '10.0.0.3', ports: [5, 6] },
      { id: 'd', index: 2, version: 2, address: '10.0.0.4', ports: [7, 8] },
    ],
  },
];
const query = dns.encode({ questions: [{ type: 'SRV', name: 'web.service.mesozoo' }] });
let dnsPort: number;

beforeEach(async () => {
  dnsPort = await reservePort();
  await createProxyServer().apply(entries, { host, dnsPort });
});

async function dig(words: string): Promise<string> {
  const args = `-r @${host} -p ${dnsPort} ${words}`.split(' ');
  return (await promisify(execFile)('dig', args)).stdout.replaceAll(/[\t ]+/g, ' ');
}

it.each([
  ['WeB.Service.MESOZOO', /aa rd;.* ANSWER: 1,.*\nWeB.Service.MESOZOO. 0 IN A 10.0.0.1\n/s],
  ['web.service.mesozoo AAAA +tcp +short', /^fd00::2\n$/],
  ['web.service.mesozoo SRV', /ANSWER: 3,.* 31002 (\S+).*ADDITIONAL.*\n\1 0 IN AAAA fd00::2/s],
  ['_web._tcp.service.mesozoo SRV', /0 IN SRV 1 1 31001 ip-10-0-0-1.web.service.mesozoo./],
  ['ip-10-0-0-1.web.service.mesozoo +short', /^10.0.0.1\n$/],
  ['web.service.mesozoo HTTPS', /NOERROR.*ANSWER: 0,.* 0 IN SOA/s],
  ['empty.service.mesozoo', /NOERROR.*ANSWER: 0,.* 0 IN SOA/s],
  ['other.service.mesozoo', /NXDOMAIN.* 0 IN SOA/s],
  ['myservice.mesozoo', /REFUSED/],
  ['web.service.mesozoo TXT CH', /REFUSED/],
  ['web.service.mesozoo +opcode=status', /NOTIMP/],
  ['web.service.mesozoo +header-only', /FORMERR/],
  ['web.service.mesozoo +edns=1 +noednsnegotiation', /BADVERS/],
  ['service.mesozoo SOA', /ANSWER: 1,.*\nservice.mesozoo. 0 IN SOA/s],
  ['_tcp.service.mesozoo', /NOERROR/],
  ['_tcp.0.store.service.mesozoo', /NOERROR/],
  ['2.store.service.mesozoo +short', /^10.0.0.4\n$/],
  ['2.store.service.mesozoo SRV', / 7 2.store.*\n2.store.service.mesozoo. 0 IN A 10.0.0.4/s],
  ['3.store.service.mesozoo', /NXDOMAIN/],
  ['_other._tcp.store.service.mesozoo SRV', /NXDOMAIN/],
  ['_peer._udp.store.service.mesozoo SRV', /NXDOMAIN/],
  ['ten.service.mesozoo SRV', /ANSWER: 10,.*\(UDP\)/s],
  ['ten.service.mesozoo SRV +noedns', /Truncated.*ANSWER: 10,.*\(TCP\)/s],
  ['many.service.mesozoo SRV +ignore', /aa tc rd;.*ANSWER: 22,/s],
  ['many.service.mesozoo SRV +ignore +bufsize=8192', /aa rd;.*ANSWER: 100,.*ADDITIONAL: 101/s],
  ['huge.service.mesozoo SRV', /Truncated.*ANSWER: 12\d\d,/s],
])('answers dig %s', async (words, expected) => {
  expect(await dig(words)).toMatch(expected);
});

it.each([
  ['_peer._tcp', ['1 1 1 ip-10-0-0-1', '1 1 4 ip-10-0-0-2']],
  ['_client._tcp.2', ['1 1 8 2']],
  ['_client._tcp.1', ['1 1 3 ip-10-0-0-2', '2 1 6 ip-10-0-0-3']],
  ['_peer._tcp.peers', ['1 1 1 0', '1 1 4 ip-10-0-0-2', '1 1 7 2', '2 1 5 ip-10-0-0-3']],
])('has the SRV records of %s.store', async (name, expected) => {
  const lines = (await dig(`${name}.store.service.mesozoo SRV +short`)).trim().split('\n');
  expect(lines.sort()).toEqual(expected.map((line) => `${line}.store.service.mesozoo.`));
});

it('sends no more than 1232 bytes over UDP to another host', () => {
  const zone = new DnsZone();
  zone.update(entries);
  const large = dns.encode({
    questions: [{ type: 'SRV', name: 'many.service.mesozoo' }],
    additionals: [{ type: 'OPT', name: '.', udpPayloadSize: 8192 } as OptAnswer],
  });
  expect(zone.respond(large, 'udp')!.length).toBeLessThanOrEqual(1232);
});

it('answers pipelined queries over TCP, up to the first garbage', async () => {
  const frame = Buffer.concat([Buffer.of(0, query.length), query]);
  const sent = Buffer.concat([frame, frame, Buffer.of(0, 1, 7), frame]);
  const received = await buffer(connect(dnsPort, host).end(sent));
  expect(received).toHaveLength(2 * (2 + received.readUInt16BE()));
});

it('answers a damaged query with a valid message or not at all, and never a response', async () => {
  const zone = new DnsZone();
  zone.update(entries);
  const changes = fc.array(fc.tuple(fc.nat(query.length - 1), fc.nat(255)), { maxLength: 4 });
  const property = fc.property(changes, fc.nat(4 * query.length), (bytes, length) => {
    const damaged = Buffer.from(query);
    for (const [at, value] of bytes) damaged[at] = value;
    const response = zone.respond(damaged.subarray(0, length), 'udp');
    if (response === undefined) return;
    expect(dns.decode(response).id).toBe(damaged.readUInt16BE());
    expect(zone.respond(response, 'udp')).toBeUndefined();
  });
  await fc.assert(property, { numRuns: 2000 });
});
