/** Answers DNS queries about the service catalog, as the authoritative server of SERVICE_DOMAIN. */
import dns, { type Answer, type OptAnswer, type Packet, type Question } from 'dns-packet';
import { type CatalogEntry, SERVICE_DOMAIN } from '#protocol/services/catalog.ts';
import { findRecords, type NameRecords } from './dns-records.ts';

const codes = { NOERROR: 0, FORMERR: 1, NXDOMAIN: 3, NOTIMP: 4, REFUSED: 5 } as const;
/** The upper bits of the response code BADVERS (RFC 6891). */
const EXTENDED_BADVERS = 1;
const RESPONSE_FLAG = 0x8000;
const OPCODE_MASK = 0x7800;
const HEADER_BYTES = 12;
const UDP_BYTES = 512;
/** The size of a response. Beyond loopback, the limit avoids IP fragmentation. */
const BYTES_MAX = { udp: 1232, loopbackUdp: 65_507, tcp: 65_535 } as const;
/** A compressed name is these bits, and the offset of an earlier name in the others. */
const POINTER_FLAGS = 0xc000;
const POINTER_OFFSET_MAX = 0x3fff;
/** The bytes of an SRV record before its target, with a compressed name. */
const SRV_TARGET_OFFSET = 18;
const countOffsets = { answers: 6, additionals: 10 } as const;

type Transport = keyof typeof BYTES_MAX;
type Response = Packet & Pick<NameRecords, 'targets'>;

/** Its minimum of 0 keeps resolvers from caching negative answers. */
const SOA: Answer = {
  type: 'SOA',
  name: SERVICE_DOMAIN,
  data: { mname: SERVICE_DOMAIN, rname: `hostmaster.${SERVICE_DOMAIN}`, serial: 1, minimum: 0 },
};

export class DnsZone {
  private entries = new Map<string, CatalogEntry>();

  update(entries: readonly CatalogEntry[]): void {
    this.entries = new Map(entries.map((entry) => [entry.name, entry]));
  }

  /** Accepts any bytes. Returns undefined if they deserve no response. */
  respond(message: Buffer, transport: Transport): Buffer | undefined {
    if (message.length < HEADER_BYTES || message.readUInt16BE(2) & RESPONSE_FLAG) return undefined;
    const flags = message.readUInt16BE(2) & (OPCODE_MASK | dns.RECURSION_DESIRED);
    const header = { type: 'response', id: message.readUInt16BE(0) } as const;
    if (flags & OPCODE_MASK) return dns.encode({ ...header, flags: flags | codes.NOTIMP });
    const query = decodeQuery(message);
    if (query === undefined) return dns.encode({ ...header, flags: flags | codes.FORMERR });
    const { question, edns } = query;
    // We know only version 0 of EDNS. A query with a later one gets BADVERS and no answers.
    const found = edns?.ednsVersion ? { flags: codes.NOERROR } : this.lookUp(question);
    const extendedRcode = edns?.ednsVersion ? EXTENDED_BADVERS : 0;
    const options = { type: 'OPT', name: '.', udpPayloadSize: BYTES_MAX.udp, extendedRcode };
    const offered = transport === 'tcp' ? Infinity : Math.max(UDP_BYTES, edns?.udpPayloadSize ?? 0);
    return encodeWithin(Math.min(offered, BYTES_MAX[transport]), {
      ...header,
      ...found,
      flags: flags | found.flags!,
      questions: [question],
      additionals: edns === undefined ? [] : [options as OptAnswer],
    });
  }

  private lookUp({ name, type, class: recordClass }: Question): Response {
    const key = `.${name.toLowerCase()}`;
    if (recordClass !== 'IN' || !key.endsWith(`.${SERVICE_DOMAIN}`) || type.endsWith('XFR'))
      return { flags: codes.REFUSED };
    const labels = key.slice(0, -SERVICE_DOMAIN.length).split('.').slice(1, -1);
    const found: NameRecords | undefined =
      labels.length === 0 ? { records: [SOA] } : findRecords(this.entries, labels);
    const answers = (found?.records ?? []).filter((record) => [record.type, 'ANY'].includes(type));
    // Most clients use only the first record.
    answers.push(...answers.splice(0, Math.floor(Math.random() * answers.length)));
    return {
      flags: dns.AUTHORITATIVE_ANSWER | (found === undefined ? codes.NXDOMAIN : codes.NOERROR),
      answers,
      authorities: answers.length === 0 ? [SOA] : [],
      targets: found?.targets,
    };
  }
}

/**
 * Drops the answers that do not fit, and adds the addresses of as many SRV targets as fit. The
 * names of records are compressed, which dns-packet cannot do. RFC 2782 forbids it for targets.
 */
function encodeWithin(bytesMax: number, { answers = [], targets, ...response }: Response): Buffer {
  // A response with answers has no authorities, so the answers follow the question.
  const start = dns.encode({ ...response, additionals: [] });
  const options = dns.encode({ additionals: response.additionals }).subarray(HEADER_BYTES);
  const parts = [start];
  let bytes = start.length;
  const append = (section: keyof typeof countOffsets, part: Buffer) => {
    parts.push(part);
    bytes += part.length;
    start.writeUInt16BE(start.readUInt16BE(countOffsets[section]) + 1, countOffsets[section]);
  };
  const fits = (part: Buffer) => bytes + part.length + options.length <= bytesMax;
  const targetOffsets = new Map<string, number>();
  for (const answer of answers) {
    const part = encodeRecord(answer, HEADER_BYTES);
    if (!fits(part)) {
      // The flag tells a client to ask again over TCP. Over TCP, no larger response is possible.
      if (bytesMax < BYTES_MAX.tcp)
        start.writeUInt16BE(start.readUInt16BE(2) | dns.TRUNCATED_RESPONSE, 2);
      break;
    }
    if (answer.type === 'SRV' && !targetOffsets.has(answer.data.target))
      targetOffsets.set(answer.data.target, bytes + SRV_TARGET_OFFSET);
    append('answers', part);
  }
  // HAProxy uses an address for only one SRV record, so a shared target's address is repeated.
  for (const answer of answers) {
    const target = answer.type === 'SRV' ? answer.data.target : '';
    const [address, offset = Infinity] = [targets?.get(target), targetOffsets.get(target)];
    const part = address && offset <= POINTER_OFFSET_MAX && encodeRecord(address, offset);
    if (part && fits(part)) append('additionals', part);
  }
  if (options.length > 0) append('additionals', options);
  return Buffer.concat(parts);
}

/** The record's name is the one at `nameOffset` in the message. */
function encodeRecord(record: Answer, nameOffset: number): Buffer {
  // The pointer overwrites the last byte of the header, and the one byte of the root's name.
  const encoded = dns.encode({ answers: [{ ...record, name: '.' }] }).subarray(HEADER_BYTES - 1);
  encoded.writeUInt16BE(POINTER_FLAGS | nameOffset);
  return encoded;
}

/** Returns undefined unless the message has one question, which a response can repeat exactly. */
function decodeQuery(message: Buffer) {
  try {
    const { questions = [], additionals = [] } = dns.decode(message);
    const repeated = dns.encode({ questions }).subarray(HEADER_BYTES);
    const original = message.subarray(HEADER_BYTES, HEADER_BYTES + repeated.length);
    if (questions.length !== 1 || !repeated.equals(original)) return undefined;
    return { question: questions[0]!, edns: additionals.find((each) => each.type === 'OPT') };
  } catch {
    return undefined;
  }
}
