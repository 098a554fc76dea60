/** Test helpers: a state machine, sessions in it, and builders for operations. */

import type { MemberId, SessionId, SessionIncarnation, Slot } from '#protocol/core/ids.ts';
import {
  type AclEntry,
  type Identity,
  type Operation,
  permissions,
  type ZnodeOperation,
} from '#protocol/znodes/operations.ts';
import { encodeEntry } from '../codec/entry-codec.ts';
import type { Applied, ZnodeState } from '../model/contract.ts';
import { znodeStates } from '../state-machine.ts';
import { encodeOperation } from './codecs.ts';

export const START_MS = 1_700_000_000_000;
export const openAclEntries: readonly AclEntry[] = [
  { permissions: permissions.all, scheme: 'world', id: 'anyone' },
];

export const toBytes = (text: string): Uint8Array => new TextEncoder().encode(text);
export const toText = (bytes: Uint8Array): string => new TextDecoder().decode(bytes);
export const testSessionId = (number: number): SessionId =>
  number.toString(16).padStart(16, '0') as SessionId;
export const testPassword = (number: number): Uint8Array => new Uint8Array(16).fill(number);

export const create = (
  path: string,
  options: {
    data?: string | null;
    acl?: readonly AclEntry[];
    ephemeral?: boolean;
    sequential?: boolean;
    container?: boolean;
    ttlMs?: number;
    enforceQuota?: boolean;
  } = {},
): ZnodeOperation => ({
  kind: 'create',
  path,
  data: options.data === null ? null : toBytes(options.data ?? ''),
  acl: options.acl ?? openAclEntries,
  ephemeral: options.ephemeral ?? false,
  sequential: options.sequential ?? false,
  ...(options.container === true ? { container: true } : {}),
  ...(options.ttlMs === undefined ? {} : { ttlMs: options.ttlMs }),
  ...(options.enforceQuota === true ? { enforceQuota: true } : {}),
});
export const removeStale = (path: string, unusedMs?: number): ZnodeOperation => ({
  kind: 'removeStale',
  path,
  ...(unusedMs === undefined ? {} : { unusedMs }),
});
export const remove = (path: string, version = -1): ZnodeOperation => ({
  kind: 'delete',
  path,
  version,
});
export const set = (path: string, data: string | null, version = -1): ZnodeOperation => ({
  kind: 'set',
  path,
  data: data === null ? null : toBytes(data),
  version,
});
export const check = (path: string, version = -1): ZnodeOperation => ({
  kind: 'check',
  path,
  version,
});
export const setAcl = (path: string, acl: readonly AclEntry[], aversion = -1): ZnodeOperation => ({
  kind: 'setAcl',
  path,
  acl,
  aversion,
});
export const multi = (...operations: ZnodeOperation[]): Operation['body'] => ({
  kind: 'multi',
  operations,
});

/** Applies one operation per slot. Wall time advances by 1 ms per slot. */
export class Driver {
  state: ZnodeState;

  constructor(state?: ZnodeState) {
    this.state = state ?? znodeStates.empty({ members: [] });
  }

  get wallMs(): number {
    return START_MS + this.state.slot;
  }

  applyBytes(...operations: Uint8Array[]): readonly Applied[] {
    const slot = (this.state.slot + 1) as Slot;
    return this.state.apply(slot, encodeEntry(START_MS + slot, operations));
  }

  apply(operation: Operation): Applied {
    return this.applyBytes(encodeOperation(operation))[0]!;
  }

  open(number = 1, options: { clientNumbered?: boolean; owner?: number } = {}): TestSession {
    const session = new TestSession(this, number);
    session.begin({
      kind: 'openSession',
      password: testPassword(number),
      timeoutMs: 10_000,
      owner: (options.owner ?? 1) as MemberId,
      clientNumbered: options.clientNumbered ?? false,
    });
    return session;
  }
}

export class TestSession {
  readonly id: SessionId;
  incarnation = 0;
  number = 0;
  identities: readonly Identity[] = [];
  private readonly driver: Driver;
  private readonly secret: number;

  constructor(driver: Driver, number: number) {
    this.driver = driver;
    this.secret = number;
    this.id = testSessionId(number);
  }

  /** Applies an operation that starts an incarnation. */
  begin(body: Operation['body'], tag = this.incarnation + 1): Applied {
    const applied = this.driver.apply(this.operation(body, { incarnation: 0, number: 0, tag }));
    if (applied.result.kind === 'session') {
      this.incarnation = applied.result.incarnation;
      this.number = applied.result.number;
    }
    return applied;
  }

  attach(owner = 2, tag = this.incarnation + 1): Applied {
    return this.begin(
      {
        kind: 'attachSession',
        password: testPassword(this.secret),
        timeoutMs: 10_000,
        owner: owner as MemberId,
      },
      tag,
    );
  }

  close(expired = false, incarnation = this.incarnation): Applied {
    return this.driver.apply(
      this.operation({ kind: 'closeSession', expired }, { incarnation, number: 0 }),
    );
  }

  /** Applies a write with the next number. */
  write(body: Operation['body']): Applied {
    this.number += 1;
    return this.driver.apply(this.operation(body));
  }

  /** Applies the next write, and returns its error code or result kind. */
  outcome(body: Operation['body']): string {
    const { result } = this.write(body);
    return result.kind === 'error' ? result.error.code : result.kind;
  }

  operation(
    body: Operation['body'],
    changes: { incarnation?: number; number?: number; tag?: number } = {},
  ): Operation {
    return {
      session: this.id,
      incarnation: (changes.incarnation ?? this.incarnation) as SessionIncarnation,
      number: changes.number ?? this.number,
      tag: changes.tag ?? this.number,
      identities: this.identities,
      body,
    };
  }
}
