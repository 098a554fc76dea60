/**
 * What the cluster's page and a master say to each other on the WebSocket `/web/link`, in JSON. The page begins with a
 * Greeting, also on `/web/live`; one that is not let in is closed with one of `closeCodes`, and the reason.
 */
import type { ErrorBody } from '../../protocol/core/errors.ts';

export const linkPath = '/web/link';
export const livePath = '/web/live';

export const sandboxPath = '/web/sandbox';

export const closeCodes = { malformed: 4400, unknownPerson: 4401 } as const;

export interface Greeting {
  /** As the header of HTTP has it: `Basic …`. */
  readonly authorization?: string | undefined;
}

export interface Way {
  readonly url: string;
  readonly greeting?: Greeting;
}

/** The one request that the master answers itself, whether it leads or not: with a Session. */
export const sessionRequest = 'page.session';

export interface Session {
  readonly cluster: string;
  readonly version: string;
  /** Whom the door has recognised. */
  readonly owner: string;
  /** On which he would submit a task himself. */
  readonly submitSubject: string;
  /** The one that is connected. */
  readonly masterId: string;
  readonly nowMs: number;
  /** As last known, the leader first. `hosts`: `name:port`, by which this browser may reach it. */
  readonly masters: readonly { readonly masterId: string; readonly hosts: readonly string[] }[];
  /** As `?pass=` it lets a page of this origin connect to the other masters. */
  readonly pass: string;
}

/** `id` is the page's own number of it, from 1 on; `ask` is a subject without cluster and owner: `task.get`. */
export interface LinkRequest {
  readonly id: number;
  readonly ask: string;
  readonly body: object;
  readonly timeoutMs: number;
}

/** The first has the id 0, and a Session. */
export interface LinkAnswer {
  readonly id: number;
  readonly reply: { readonly error?: ErrorBody };
}
