/**
 * The history of the znode clients, in one form for both APIs: the requests, replies and watch
 * events of each session. Workloads write it and checkers read it.
 */
import type { Identity, TreeEvent, WriteOperation } from '#protocol/znodes/operations.ts';
import type { StatBody } from '#protocol/znodes/znode-api.ts';

export type Api = 'nats' | 'zookeeper';
export type WatchKind = 'data' | 'exist' | 'child' | 'persistent' | 'recursive';

export interface NodeRead {
  /** `count` is the number of descendants, and `ephemerals` lists the session's own. */
  readonly kind: 'get' | 'exists' | 'children' | 'acl' | 'count' | 'ephemerals' | 'sync';
  readonly path: string;
  readonly watch?: boolean;
  readonly linearizable?: boolean;
  readonly page?: { readonly after: string; readonly limit: number; readonly changedSince: number };
}

export interface Reconfig {
  readonly kind: 'reconfig';
  readonly joining: string;
  readonly leaving: string;
  readonly version: number;
}

export type Request = (
  | { readonly kind: 'write'; readonly body: WriteOperation }
  | NodeRead
  | { readonly kind: 'bulk'; readonly paths: readonly string[] }
  | { readonly kind: 'sessions'; readonly ids: readonly string[] }
  | {
      readonly kind: 'addWatch' | 'removeWatches' | 'checkWatches';
      readonly path: string;
      readonly watchKind: Exclude<WatchKind, 'exist'>;
    }
  | {
      readonly kind: 'setWatches';
      readonly seenZxid: number;
      readonly paths: Readonly<Record<WatchKind, readonly string[]>>;
    }
  | { readonly kind: 'ping' | 'close' }
  | Reconfig
) & {
  /** Sent over NATS to any coord, outside the session. */
  readonly isSessionless?: boolean;
};

/** What a reply says about a znode. Data have one character per byte. */
export interface NodeValue {
  readonly path?: string;
  readonly data?: string;
  readonly stat?: StatBody;
  readonly names?: readonly string[];
  readonly more?: boolean;
  readonly acl?: readonly Identity[];
  readonly count?: number;
}

export interface Reply {
  /** Errors have one only in ZooKeeper's protocol. */
  readonly zxid?: number;
  /** One for each path that was read, or for each create, set and setAcl. */
  readonly values?: readonly NodeValue[];
  /** Of a page: the indexes of the children that may have changed. */
  readonly changed?: readonly number[];
  readonly error?: string;
  /** The request has failed, but may have taken effect. */
  readonly isIndefinite?: boolean;
}

export interface Call {
  readonly request: Request;
  readonly invokedMs: number;
  /** The highest zxids that any client, and this session, had seen before the request. */
  readonly zxidBefore: number;
  readonly sessionZxidBefore: number;
  /** `lastSlot` is the last slot that any coord may have begun to apply when the reply arrived. */
  reply?: Reply & { readonly lastSlot: number };
}

export interface WatchEvent extends TreeEvent {
  /** -1 for an event that `setWatches` causes. */
  readonly zxid: number;
}

/** A call stands for its reply. Our client is `disconnected` only when its session ends. */
export type Observation = Required<Call> | WatchEvent | 'disconnected';

export class History {
  readonly sessions: SessionHistory[] = [];
  readonly log: { readonly lastSlot: number };
  /** The highest zxid that any client has seen. */
  zxid = 0;

  constructor(log: { readonly lastSlot: number }) {
    this.log = log;
  }

  get callCount(): number {
    return this.sessions.reduce((sum, { calls }) => sum + calls.length, 0);
  }

  addSession(client: string, api: Api, identities: readonly Identity[]): SessionHistory {
    const session = new SessionHistory(this, client, api, identities);
    this.sessions.push(session);
    return session;
  }
}

export class SessionHistory {
  readonly client: string;
  readonly api: Api;
  readonly identities: readonly Identity[];
  /** In the order of the requests. */
  readonly calls: Call[] = [];
  /** In the order in which the application got them. */
  readonly observations: Observation[] = [];
  /** Over NATS: the events that have reached our client, which may hold them back. */
  readonly arrivedEvents: WatchEvent[] = [];
  /** Empty until the session is open. */
  id = '';
  /** The highest zxid of any reply. */
  zxid = 0;
  /** Set when the client is told that the session has ended; see `lastSlot` of a reply. */
  endedBySlot: number | undefined;
  private readonly history: History;

  constructor(history: History, client: string, api: Api, identities: readonly Identity[]) {
    this.history = history;
    this.client = client;
    this.api = api;
    this.identities = identities;
  }

  /** Records a request, and returns the function that records its reply. */
  invoke(request: Request, invokedMs: number): (reply: Reply) => void {
    const { history } = this;
    const call: Call = {
      request,
      invokedMs,
      zxidBefore: history.zxid,
      sessionZxidBefore: this.zxid,
    };
    this.calls.push(call);
    return (reply) => {
      call.reply = { ...reply, lastSlot: history.log.lastSlot + 1 };
      history.zxid = Math.max(history.zxid, reply.zxid ?? 0);
      if (request.isSessionless) return;
      this.zxid = Math.max(this.zxid, reply.zxid ?? 0);
      this.observations.push(call as Required<Call>);
    };
  }

  recordEnd(): void {
    this.endedBySlot = this.history.log.lastSlot + 1;
  }

  describe({ request, invokedMs, reply }: Call): string {
    return `${this.client} (session ${this.id}) sent ${format(request)} at ${Math.round(invokedMs)} ms and got ${format(reply)}`;
  }
}

/** Formats a value for the text of a violation. */
export function format(value: unknown): string {
  const text = JSON.stringify(value ?? 'nothing', (_, field) =>
    field instanceof Uint8Array ? Buffer.from(field.subarray(0, 40)).toString() : field,
  );
  return text.slice(0, 600);
}
