/** Converts between the headers of NATS and the fields of the Transport port. */
import type { Msg, MsgHdrs } from 'nats';
import type { Delivery, PublishOptions } from '#actors/ports/actor.ts';
import { HEADROOM_BYTES, SENDER_HEADER_BYTES } from '#protocol/nats/payload-sizes.ts';
import { parseTraceContext, type TraceContext } from '#protocol/tasks/trace-context.ts';
import { createHeaders, encodeHeadersOnce, readHeaderText } from './internals.ts';
import { formatServiceError, toServiceErrorCode } from './service-error.ts';

const NO_RESPONDERS = 503;
const SENDER_HEADER = 'Mesozoo-Sender';
/** Every message between coords has only this header, so it bypasses the package's slow codec. */
const ONLY_SENDER = new RegExp(`^NATS/1\\.0\r\n${SENDER_HEADER}: (\\S+)\r\n\r\n$`);
const headersBySender = new Map<string, MsgHdrs>();

/** Returns an upper bound of the size of the headers, which count toward `max_payload`. */
export function reserveHeaderBytes(options: PublishOptions | undefined): number {
  if (options?.error || options?.trace) return HEADROOM_BYTES;
  return options?.sender === undefined ? 0 : SENDER_HEADER_BYTES;
}

export function toHeaders(options: PublishOptions): MsgHdrs | undefined {
  const { error, trace, sender } = options;
  if (error !== undefined || trace !== undefined) return buildHeaders(options);
  if (sender === undefined) return undefined;
  if (!headersBySender.has(sender))
    headersBySender.set(sender, encodeHeadersOnce(buildHeaders(options)));
  return headersBySender.get(sender);
}

function buildHeaders({ error, trace, sender }: PublishOptions): MsgHdrs {
  const headers = createHeaders();
  if (error !== undefined) {
    headers.set('Nats-Service-Error', formatServiceError(error));
    headers.set('Nats-Service-Error-Code', String(toServiceErrorCode(error.code)));
  }
  if (trace !== undefined) headers.set('traceparent', trace.traceparent);
  if (trace?.tracestate !== undefined) headers.set('tracestate', trace.tracestate);
  if (sender !== undefined) headers.set(SENDER_HEADER, sender);
  return headers;
}

export function toDelivery(message: Msg): Delivery {
  const { subject, reply, data: payload } = message;
  const delivery: Delivery = reply ? { subject, payload, reply } : { subject, payload };
  const onlySender = ONLY_SENDER.exec(readHeaderText(message))?.[1];
  if (onlySender !== undefined) return Object.assign(delivery, { sender: onlySender });
  const headers = readHeaders(message);
  if (headers === undefined) return delivery;
  if (payload.length === 0 && headers.code === NO_RESPONDERS)
    Object.assign(delivery, { status: NO_RESPONDERS });
  const messageId = headers.get('Nats-Msg-Id');
  if (messageId) Object.assign(delivery, { messageId });
  const trace = readTraceContext(headers);
  if (trace) Object.assign(delivery, { trace });
  const sender = headers.get(SENDER_HEADER);
  if (sender) Object.assign(delivery, { sender });
  return delivery;
}

/** The server passes on any bytes as headers, and the package throws when it parses invalid ones. */
function readHeaders(message: Msg): Msg['headers'] {
  try {
    return message.headers;
  } catch {
    return undefined;
  }
}

/** NATS keeps the letter case of names, and Go's propagator writes `Traceparent`. */
function readTraceContext(headers: NonNullable<Msg['headers']>): TraceContext | undefined {
  const read = (wanted: string) =>
    [...headers].flatMap(([name, values]) => (name.toLowerCase() === wanted ? values : [])).join();
  return parseTraceContext(read('traceparent'), read('tracestate'));
}
