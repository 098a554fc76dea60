/**
 * The JSON protocol between the web UI and a master on the WebSocket `/web/link`. The client first
 * sends a Handshake, also on `/web/live`. The master rejects a client by closing the socket with
 * one of `closeCodes` and a reason.
 */
import type { ErrorBody } from '../../protocol/core/errors.ts';

export const relayPath = '/web/link';
export const livePath = '/web/live';

export const sandboxPath = '/web/sandbox';

export const downloadPath = '/web/download';

export const closeCodes = { malformed: 4400, unauthenticated: 4401 } as const;

export interface Handshake {
  /** The value of an HTTP `Authorization` header: `Basic …`. */
  readonly authorization?: string | undefined;
}

export interface SocketTarget {
  readonly url: string;
  readonly handshake?: Handshake;
}

/** A master answers this request itself, even as a standby. The reply is a Session. */
export const sessionRequest = 'page.session';

/** So it does this one, whose body is a DownloadRequest. The reply is a DownloadTicket. */
export const ticketRequest = 'page.download';

/** A file of a task's last attempt, or a stream of any attempt. The browser saves it as `name`. */
export type DownloadRequest = {
  readonly taskId: string;
  readonly rank: number;
  readonly name: string;
} & (
  | { readonly path: string }
  | { readonly attempt: number; readonly stream: 'stdout' | 'stderr' }
);

export interface DownloadTicket {
  /** One GET of this path at the connected master returns the bytes from `from` up to `to`. */
  readonly path: string;
  /** Above 0 if the agent has dropped the beginning of the output. */
  readonly from: number;
  readonly to: number;
}

export interface Session {
  readonly cluster: string;
  readonly version: string;
  /** The authenticated user. */
  readonly owner: string;
  /** The NATS subject on which this user submits tasks. */
  readonly submitSubject: string;
  /** The connected master. */
  readonly masterId: string;
  readonly nowMs: number;
  /**
   * The last known masters, leader first. `hosts` lists the `name:port` addresses that this browser
   * can try. With `requiresTls`, even a page that was loaded in plaintext must use TLS there.
   */
  readonly masters: readonly {
    readonly masterId: string;
    readonly hosts: readonly string[];
    readonly requiresTls?: boolean;
  }[];
  /** A token, sent as `?pass=`, that lets a page of this origin connect to the other masters. */
  readonly pass: string;
}

/**
 * `id` is chosen by the client and starts at 1. `endpoint` is a subject without cluster and owner,
 * such as `task.get`.
 */
export interface RelayRequest {
  readonly id: number;
  readonly endpoint: string;
  readonly body: object;
  readonly timeoutMs: number;
}

/** The first reply has id 0 and carries a Session. */
export interface RelayReply {
  readonly id: number;
  readonly reply: { readonly error?: ErrorBody };
}
