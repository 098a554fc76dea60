/** A session over NATS, through the client that the product ships. */
import type { Result } from '#actors/client/contract.ts';
import { RequestMultiplexer } from '#actors/client/request-multiplexer.ts';
import { toError } from '#actors/client/session/decode.ts';
import { SessionClient } from '#actors/client/session/session-client.ts';
import { toModelData } from '#actors/coord/znodes/testing/naive-tree.ts';
import { decode, pack } from '#protocol/core/codec.ts';
import { limits } from '#protocol/core/limits.ts';
import { createSubjects } from '#protocol/nats/subjects.ts';
import type { WriteOperation } from '#protocol/znodes/operations.ts';
import type { ZnodeReplies, ZnodeRequestName } from '#protocol/znodes/znode-api.ts';
import { OwnerPingChecker } from '../../checkers/znodes/owner-pings.ts';
import { CLUSTER } from '../../nodes/node.ts';
import type {
  NodeValue,
  Reply,
  Request,
  SessionHistory,
  WatchEvent,
} from '../../records/znode-history.ts';
import { type ApiSession, type SessionOptions, toIdentities } from './api-session.ts';
import { FaultyLink } from './faulty-link.ts';

const SESSIONLESS_DEADLINE_MS = 2000;
/** The subject of a reply has one more token. */
const EVENT_SUBJECT = /\.[0-9a-f]{16}$/;
const subjects = createSubjects(CLUSTER);

export class NatsSession implements ApiSession {
  readonly client: SessionClient;
  history: SessionHistory;
  isReady = true;
  watcher: ApiSession['watcher'];
  private readonly link: FaultyLink;
  private readonly options: SessionOptions;
  private readonly sessionless: RequestMultiplexer;
  /** Known once the client has shown its password by attaching again. */
  private closeRequest: Uint8Array | undefined;

  constructor(options: SessionOptions) {
    const { ports, timeoutMs, digest, name } = options;
    this.options = options;
    this.history = this.addHistory();
    this.sessionless = new RequestMultiplexer(ports);
    this.link = new FaultyLink(options);
    this.client = new SessionClient(
      { ...ports, transport: this.link.transport },
      {
        cluster: CLUSTER,
        timeoutMs,
        reopen: true,
        // With the default, a client on a lossy link mostly waits.
        timing: options.random.pick([{}, { resendMs: 100 }, { resendMs: 100 }]),
        inspectionId: name,
        ...(digest !== undefined && { digest }),
      },
    );
  }

  start(): void {
    this.client.onState((state) => {
      if (state === 'connected') this.history.id = this.client.session!;
      if (state === 'expired') this.history.recordEnd();
      if (state === 'expired' || state === 'closed') this.history = this.addHistory();
    });
    this.client.onEvent((event) => {
      this.history.observations.push(event);
      this.watcher?.(event);
    });
    const pings = new OwnerPingChecker(this.options.name, this.options.world.violations);
    this.link.onSent = (subject, payload, options) => {
      pings.sent(subject, options?.reply);
      if (subject !== subjects.session('open')) return;
      const { sessionId, password } = decode(payload).value;
      this.closeRequest = sessionId === undefined ? undefined : pack({ sessionId, password });
    };
    this.link.onDelivered = (delivery) => {
      const { subject, payload } = delivery;
      pings.received(delivery);
      if (!EVENT_SUBJECT.test(subject)) return;
      const { event, path, zxid, sessionId } = decode(payload).value;
      if (sessionId === this.history.id)
        this.history.arrivedEvents.push({ type: event, path, zxid } as WatchEvent);
    };
    this.client.open();
  }

  send(request: Request, done?: (reply: Reply) => void): void {
    const { world, digest } = this.options;
    const { history } = this;
    const record = history.invoke(request, world.nowMs);
    const settle = (result: Result<object>) => {
      const reply = toReply(result);
      if (history.id !== '' && history.id !== this.client.session)
        history.observations.push('disconnected');
      record(reply);
      done?.(reply);
    };
    const [name, body] = encodeRequest(request);
    if (!request.isSessionless) {
      this.client.request(name, body, settle);
      return;
    }
    const auth = digest === undefined ? [] : [{ scheme: 'digest', auth: digest }];
    this.sessionless.request(
      subjects.znode(name),
      pack({ ...body, auth }),
      SESSIONLESS_DEADLINE_MS,
      (outcome) =>
        settle(
          outcome.kind === 'reply'
            ? { ok: true, value: outcome.value }
            : { ok: false, error: toError(outcome) },
        ),
    );
  }

  /** Opens another session and never uses it, like a program that crashes at its start. */
  openAbandoned(): void {
    const request = pack({ timeoutMs: limits.sessionTimeoutMinMs });
    this.sessionless.request(
      subjects.session('open'),
      request,
      SESSIONLESS_DEADLINE_MS,
      () => undefined,
    );
  }

  /** Ends the session as another program with its password would, whatever the client is doing. */
  closeFromOutside(): void {
    if (this.closeRequest === undefined) return;
    this.sessionless.request(
      subjects.session('close'),
      this.closeRequest,
      SESSIONLESS_DEADLINE_MS,
      () => undefined,
    );
  }

  disconnect(): void {
    this.link.interrupt();
  }

  close(): void {
    this.isReady = false;
    this.client.close(() => {
      this.isReady = true;
      this.client.open();
    });
  }

  private addHistory(): SessionHistory {
    const { history, name, digest } = this.options;
    return history.addSession(name, 'nats', toIdentities(digest));
  }
}

function encodeRequest(request: Request): [ZnodeRequestName, object] {
  const { kind, isSessionless: _, ...fields } = request;
  switch (request.kind) {
    case 'write':
      return encodeWrite(request.body);
    case 'children':
      return ['children', { path: request.path, watch: request.watch === true, ...request.page }];
    case 'acl':
      return ['acl.get', fields];
    case 'bulk':
      return ['get.bulk', fields];
    default:
      return [kind as ZnodeRequestName, fields];
  }
}

function encodeWrite(body: WriteOperation): [ZnodeRequestName, object] {
  if (body.kind === 'multi')
    return [
      'multi',
      { operations: body.operations.map(({ kind, ...fields }) => ({ op: kind, ...fields })) },
    ];
  if (body.kind === 'setAcl')
    return ['acl.set', { path: body.path, acl: body.acl, version: body.aversion }];
  const { kind, ...fields } = body;
  return [kind as ZnodeRequestName, fields];
}

/** The fields of all replies. */
type ReplyBody = Partial<
  ZnodeReplies['create'] &
    ZnodeReplies['children'] &
    ZnodeReplies['acl.get'] &
    ZnodeReplies['sessions']
> & { data?: Uint8Array; found?: (Uint8Array | null)[]; results?: ReplyBody[]; exists?: boolean };

function toReply(result: Result<ReplyBody>): Reply {
  if (!result.ok) return { error: result.error.code, isIndefinite: !result.error.definite };
  const { zxid, changed } = result.value;
  return { zxid, changed, values: toValues(result.value) };
}

function toValues(body: ReplyBody): NodeValue[] {
  const { results, found, ended, exists, stat, path, data, children, more, acl } = body;
  if (results !== undefined) return results.flatMap(toValues);
  if (found !== undefined)
    return found.map((one) => (one === null ? {} : { data: toModelData(one) }));
  if (ended !== undefined) return [{ names: ended }];
  if (exists === false) return [{}];
  if (stat === undefined) return [];
  if (children !== undefined) return [{ names: children, more, stat }];
  if (data !== undefined) return [{ data: toModelData(data), stat }];
  if (acl !== undefined) return [{ acl, stat }];
  return [path === undefined ? { stat } : { path, stat }];
}
