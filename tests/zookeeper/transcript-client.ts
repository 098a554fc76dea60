/**
 * One client of a conformance case. Writes everything that it sends and receives to the transcript,
 * in masked form. The wording of these lines is fixed by the recordings: "hello" is a
 * ConnectRequest, and "welcome" a ConnectResponse.
 */
import type { Masker } from './masker.ts';
import {
  type Address,
  type ConnectRequest,
  type Incoming,
  WireConnection,
} from './wire/connection.ts';
import type { MultiResult } from './wire/multi.ts';
import { errorNames, eventTypes } from './wire/records.ts';
import { closeSession, ping, type Request } from './wire/requests.ts';

/** Longer than any reply takes, even on a busy host. */
const REPLY_TIMEOUT_MS = 20_000;
/** A coord holds back the watch events of a silent client. The transcript omits these pings. */
const KEEP_ALIVE = ping();
const KEEP_ALIVE_INTERVAL_MS = 1000;

const writeRequestNames = new Set([
  ...['create', 'create2', 'createContainer', 'createTtl', 'delete', 'setData', 'setACL'],
  ...['multi', 'reconfig', 'closeSession'],
]);

type Reply = Extract<Incoming, { kind: 'reply' }>;

export class TranscriptClient {
  readonly #name: string;
  readonly #address: Address;
  readonly #masker: Masker;
  readonly #lines: string[];
  #connection: WireConnection | undefined;
  #open = false;
  #lastZxid = 0n;
  #session = 0n;
  #password: Buffer = Buffer.alloc(16);

  constructor(name: string, address: Address, masker: Masker, lines: string[]) {
    this.#name = name;
    this.#address = address;
    this.#masker = masker;
    this.#lines = lines;
  }

  get session(): bigint {
    return this.#session;
  }

  get password(): Buffer {
    return this.#password;
  }

  /** The highest zxid of all replies, which a client sends as lastZxidSeen. */
  get lastZxid(): bigint {
    return this.#lastZxid;
  }

  /** Opens a new session, unless the request names an existing one. */
  async connect(connectRequest: ConnectRequest = { readOnly: false }): Promise<void> {
    await this.startHandshake(connectRequest);
    await this.#receiveUntil((incoming) => incoming.kind === 'welcome');
  }

  /** Like `connect`, but does not wait for a response. */
  async startHandshake(connectRequest: ConnectRequest): Promise<void> {
    await this.openSocket();
    this.#write('> hello');
    this.#connection!.sendConnectRequest(connectRequest);
  }

  /** Opens the TCP connection without a handshake. */
  async openSocket(): Promise<void> {
    this.#connection = await WireConnection.open(this.#address);
    this.#open = true;
  }

  /**
   * Pipelines the requests and waits for all replies, connecting first if needed. Returns the body
   * of the last reply.
   */
  async request<Body>(...requests: readonly Request<Body>[]): Promise<Body> {
    if (!this.#connection) await this.connect();
    for (const { name, fields } of requests)
      this.#write(`> ${name} ${this.#masker.format(fields)}`);
    this.#connection!.send(...requests);
    let body: unknown;
    for (const request of requests)
      await this.#receiveUntil((incoming) => {
        if (incoming.kind === 'reply' && incoming.request === request) body = incoming.body;
        return incoming.kind === 'reply' && incoming.request === request;
      });
    return body as Body;
  }

  async waitForEvents(notifications = 1): Promise<void> {
    const timer = setInterval(() => this.#connection!.send(KEEP_ALIVE), KEEP_ALIVE_INTERVAL_MS);
    try {
      for (let received = 0; received < notifications; received += 1)
        await this.#receiveUntil(({ kind }) => kind === 'event');
    } finally {
      clearInterval(timer);
    }
  }

  sendBytes(label: string, bytes: Buffer): void {
    this.#write(`> ${label}`);
    this.#connection!.sendBytes(bytes);
  }

  /** Waits for the server to close the connection, and records what arrives before that. */
  async waitForClose(): Promise<void> {
    await this.#receiveUntil(({ kind }) => kind === 'closed');
  }

  drop(): void {
    this.#write('drops the connection');
    this.#open = false;
    this.#connection!.drop();
  }

  /** Ends a case: records any pending events, then closes the session. */
  async finish(): Promise<void> {
    if (!this.#open) return;
    const last = ping();
    this.#connection!.send(last);
    await this.#receiveUntil(
      (incoming) => incoming.kind === 'reply' && incoming.request === last,
      (incoming) => incoming.kind === 'reply' && incoming.request === last,
    );
    if (!this.#open) return;
    const end = closeSession();
    this.#connection!.send(end);
    await this.#receiveUntil(
      ({ kind }) => kind === 'closed',
      () => true,
    );
  }

  /** Records incoming messages until the expected one arrives or the connection closes. */
  async #receiveUntil(
    isExpected: (incoming: Incoming) => boolean,
    isOmitted: (incoming: Incoming) => boolean = () => false,
  ): Promise<void> {
    while (this.#open) {
      const incoming = await this.#connection!.next(REPLY_TIMEOUT_MS);
      if (incoming.kind === 'reply' && incoming.request === KEEP_ALIVE) continue;
      if (!isOmitted(incoming)) this.#write(`< ${this.#describe(incoming)}`);
      if (incoming.kind === 'closed') this.#open = false;
      if (isExpected(incoming)) return;
    }
  }

  #describe(incoming: Incoming): string {
    switch (incoming.kind) {
      case 'welcome': {
        const { protocolVersion, timeoutMs, sessionId, password, readOnly } = incoming.welcome;
        this.#session = sessionId;
        this.#password = password;
        const zeros = password.every((byte) => byte === 0) ? 'zeros' : 'secret';
        return `welcome protocol ${protocolVersion}, ${timeoutMs} ms, ${this.#masker.session(sessionId)}, password of ${password.length} ${zeros}, readOnly ${readOnly}`;
      }
      case 'event':
        return `event ${eventTypes[incoming.type] ?? incoming.type} ${incoming.path}, state ${incoming.state}, zxid ${this.#masker.zxid(incoming.zxid)}`;
      case 'reply':
        return this.#describeReply(incoming);
      case 'garbled':
        throw new Error(`${incoming.reason}: ${incoming.payload.toString('hex')}`);
      case 'closed':
        return 'closed';
    }
  }

  #describeReply(reply: Reply): string {
    const { request, expectedXid, xid, zxid, error, body, bytesLeft } = reply;
    const name = request?.name ?? 'what nobody asked';
    const anomalies = [
      ...(xid === expectedXid ? [] : [`xid ${xid}, not ${expectedXid}`]),
      ...(bytesLeft === 0 ? [] : [`${bytesLeft} bytes more`]),
    ];
    const isWrite = writeRequestNames.has(name) && error === 0 && !hasFailed(body);
    const errorText = error === 0 ? '' : ` ${errorNames[error] ?? ''} ${error}`;
    const zxidText = isWrite ? this.#masker.zxid(zxid) : this.#maskReadZxid(zxid);
    if (zxid > this.#lastZxid) this.#lastZxid = zxid;
    const bodyText = body === undefined || error !== 0 ? '' : ` ${this.#masker.format(body)}`;
    return [`${name}${errorText}, zxid ${zxidText}`, ...anomalies].join(', ') + bodyText;
  }

  /**
   * Masks the zxid of a reply that changed nothing. Other sessions may have advanced it, but it
   * must never go back.
   */
  #maskReadZxid(zxid: bigint): string {
    if (zxid <= 0n) return String(zxid);
    return zxid >= this.#lastZxid ? 'seen' : 'of the past';
  }

  #write(line: string): void {
    this.#lines.push(`${this.#name} ${line}`);
  }
}

function hasFailed(body: unknown): boolean {
  const { results = [] } = (body ?? {}) as { results?: readonly MultiResult[] };
  return results.some((result) => 'error' in result);
}
