/**
 * Test fixture: a gateway on a local state machine, without quorum or sockets. `run` applies the
 * submitted operations.
 */

import type { ReconfigArguments, ReconfigDone } from '#actors/coord/membership/membership.ts';
import type { OperationDone } from '#actors/coord/replication/forwarding.ts';
import { WorkScheduler } from '#actors/coord/timing/work-scheduler.ts';
import { encodeEntry } from '#actors/coord/znodes/codec/entry-codec.ts';
import { runAtOnce } from '#actors/coord/znodes/model/steps.ts';
import { znodeStates } from '#actors/coord/znodes/state-machine.ts';
import { encodeOperation } from '#actors/coord/znodes/testing/codecs.ts';
import type { Clock, Logger, Tcp, TcpConnection, TcpHandlers } from '#actors/ports/actor.ts';
import type { SecretSource } from '#protocol/auth/keyring.ts';
import type { MemberId, SessionId, Slot } from '#protocol/core/ids.ts';
import { limits } from '#protocol/core/limits.ts';
import type { Operation } from '#protocol/znodes/operations.ts';
import { ClientAccess } from '../../access/client-access.ts';
import { notifyWatchers } from '../../client-api.ts';
import type { Quorum } from '../../quorum.ts';
import { developmentDefaults, type GatewaySettings } from '../config/settings.ts';
import { NO_INCARNATION } from '../connection/handshake.ts';
import { Gateway, type GatewayOptions } from '../gateway.ts';

const member = 1 as MemberId;

/** The client's end of a connection. */
export class Peer {
  readonly received: Uint8Array[] = [];
  isClosed = false;
  isPaused = false;
  handlers: TcpHandlers | undefined;

  send(...bytes: readonly Uint8Array[]): void {
    for (const piece of bytes) if (!this.isClosed) this.handlers?.data(piece);
  }

  /** Returns all received frames. */
  frames(): Buffer[] {
    const bytes = Buffer.concat(this.received);
    const frames: Buffer[] = [];
    for (let at = 0; at + 4 <= bytes.length; at += 4 + bytes.readInt32BE(at))
      frames.push(bytes.subarray(at + 4, at + 4 + bytes.readInt32BE(at)));
    return frames;
  }
}

export class GatewayWorld {
  readonly state = znodeStates.empty({ members: [] });
  readonly gateway: Gateway;
  readonly scheduler = new WorkScheduler(this.clock(), Number.POSITIVE_INFINITY);
  nowMs = 1_000_000;
  hasCapacity = true;
  isInContact = true;
  /** Per session, the latest activity that a majority has confirmed. */
  readonly confirmedMs = new Map<SessionId, number>();
  isCatchingUp = false;
  private accept: ((connection: TcpConnection) => TcpHandlers) | undefined;
  private submitted: { readonly bytes: Uint8Array; readonly tag: number; done: OperationDone }[] =
    [];
  private pendingReadIndexes: (() => void)[] = [];
  /** Pending reconfig requests, which the test completes. */
  readonly reconfigurations: { readonly wanted: ReconfigArguments; readonly done: ReconfigDone }[] =
    [];
  private tag = 0;
  private seed = 1;

  constructor(
    settings: Partial<GatewaySettings> = {},
    auth: Partial<Pick<GatewayOptions, 'saslUsers' | 'gss' | 'systemDigest'>> = {},
  ) {
    const tcp: Tcp = {
      listen: (_address, accept) => {
        this.accept = accept;
        return { close: () => undefined };
      },
    };
    this.gateway = new Gateway({
      tcp,
      clock: this.clock(),
      random: { next: () => 0.5, bytes: (count) => this.bytes(count) },
      log: silent,
      quorum: this.quorum(auth.systemDigest ?? 'system:secret'),
      settings: { ...developmentDefaults, ...settings },
      systemDigest: 'system:secret',
      ...auth,
      host: '127.0.0.1',
      port: 2181,
      process: {
        version: '3.9.3-test',
        builtOn: 'test',
        dataDirectory: 'data',
        environment: [],
        initialConfiguration: '',
        openFiles: () => 10,
        openFilesMax: 1000,
        series: () => [],
      },
      probes: () => ({ findOutage: () => undefined }),
      metrics: () => [],
      memberInfo: () => ({
        role: 'leading',
        leader: member,
        members: [member],
        observers: [],
        files: [],
        isCatchingUp: this.isCatchingUp,
        peerStatus: () => ({ isConnected: true, isSynced: true }),
        lastSnapshot: undefined,
        digests: [],
      }),
    });
    this.gateway.start();
  }

  connect(): Peer {
    const peer = new Peer();
    const close = () => {
      if (peer.isClosed) return;
      peer.isClosed = true;
      peer.handlers?.closed();
    };
    peer.handlers = this.accept!({
      remoteAddress: '127.0.0.1',
      remotePort: 40_000,
      ends: { peerAddress: '127.0.0.1', peerPort: 40_000, ownAddress: '127.0.0.1', ownPort: 2181 },
      isSecure: false,
      subject: undefined,
      waitingBytes: 0,
      write: (bytes) => peer.received.push(bytes),
      pause: () => {
        peer.isPaused = true;
      },
      resume: () => {
        peer.isPaused = false;
      },
      end: close,
      destroy: close,
    });
    return peer;
  }

  /**
   * Applies all submitted operations in one entry, as a busy quorum does, and repeats until none
   * are left.
   */
  run(): void {
    while (this.submitted.length > 0 || this.pendingReadIndexes.length > 0) {
      const operations = this.submitted;
      this.submitted = [];
      const waiting = new Map(operations.map((one) => [one.tag, one]));
      const entry = encodeEntry(
        this.nowMs,
        operations.map(({ bytes }) => bytes),
      );
      const steps = this.state.applyInSteps((this.state.slot + 1) as Slot, entry, {
        needsResult: (tag) => waiting.has(tag),
        fireWatches: (applied) => notifyWatchers(this.gateway, applied),
        onApplied: (applied) => {
          if (applied.ended !== undefined) this.gateway.handleSessionEnd(applied.ended);
          waiting.get(applied.tag)?.done(applied.result, applied.zxid);
        },
      });
      runAtOnce(steps);
      this.completeReadIndexes();
      this.gateway.flush();
    }
    this.scheduler.resume();
    this.gateway.flush();
  }

  /** Expires a session, as the leader would. */
  expire(session: SessionId): void {
    const { incarnation } = this.state.session(session)!;
    const body = { kind: 'closeSession', expired: true } as const;
    this.submit({ session, incarnation, number: 0, identities: [], body }, () => undefined);
  }

  /** Completes all pending read index requests. */
  completeReadIndexes(): void {
    for (const done of this.pendingReadIndexes.splice(0)) done();
  }

  private quorum(systemDigest: SecretSource): Quorum {
    return {
      member,
      access: new ClientAccess({
        member,
        state: () => this.state,
        systemDigest,
        settings: undefined,
        sessionsMax: limits.sessions,
      }),
      scheduler: this.scheduler,
      reportIntervalMs: 200,
      state: () => this.state,
      submit: (operation, done) => this.submit(operation, done),
      submitInParts: (operation, done) => {
        this.submit(operation, done);
        return 1;
      },
      startSession: (session, body, _holder, done) =>
        this.submit(
          { session, incarnation: NO_INCARNATION, number: 0, identities: [], body },
          done,
        ),
      submitForMember: () => {
        throw new TypeError('the gateway writes in sessions only');
      },
      readIndex: (done) => this.pendingReadIndexes.push(done),
      reconfigure: (wanted, done) => this.reconfigurations.push({ wanted, done }),
      hasCapacity: () => this.hasCapacity,
      touch: () => undefined,
      recordPing: (_, answer) => answer(false),
      confirmedMs: (session) => this.confirmedMs.get(session),
      isInContact: () => this.isInContact,
    };
  }

  private submit(operation: Omit<Operation, 'tag'>, done: OperationDone): void {
    this.tag += 1;
    const { tag } = this;
    this.submitted.push({ bytes: encodeOperation({ ...operation, tag }), tag, done });
  }

  private clock(): Clock {
    return {
      monotonicMs: () => this.nowMs,
      wallMs: () => this.nowMs,
      uptimeMs: () => this.nowMs,
      after: () => ({ cancel: () => undefined }),
    };
  }

  private bytes(count: number): Uint8Array {
    return Uint8Array.from({ length: count }, () => {
      this.seed = (Math.imul(this.seed, 1_103_515_245) + 12_345) >>> 0;
      return this.seed >>> 24;
    });
  }
}

const silent: Logger = {
  debug: () => undefined,
  info: () => undefined,
  warn: () => undefined,
  error: () => undefined,
  child: () => silent,
};
