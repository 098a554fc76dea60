/**
 * A simulated ZooKeeper client that holds a lock. It pings, and trusts its session until it loses
 * its connection.
 */

import type { TcpConnection } from '#actors/ports/actor.ts';
import type { SessionId } from '#protocol/core/ids.ts';
import { Lifetime } from '#simulation/core/lifetime.ts';
import type { World } from '#simulation/world/world.ts';
import { opcodes, specialXids } from '../wire/opcodes.ts';
import { connectRequest, parseConnectResponse, readBody, request } from './frames.ts';

const NO_PASSWORD = Buffer.alloc(16);
const TICK_US = 10_000;

export interface LockHolderOptions {
  readonly timeoutMs: number;
  /** If set, the client reads at this interval in addition to pinging. */
  readonly readEveryMs?: number;
}

export class LockHolder {
  readonly name = 'holder';
  session: SessionId | undefined;
  /** When the client last received data. */
  receivedMs: number;
  /** When the client gave up the lock. */
  lostMs: number | undefined;
  private readonly world: World;
  private readonly options: LockHolderOptions;
  private readonly connection: TcpConnection;
  private responseBytes = Buffer.alloc(0);
  private sentMs: number;

  constructor(world: World, member: string, options: LockHolderOptions) {
    this.world = world;
    this.options = options;
    this.receivedMs = world.nowMs;
    this.sentMs = world.nowMs;
    this.connection = world.tcp.dial(this.name, new Lifetime(this.name), member, {
      data: (bytes) => {
        this.receivedMs = world.nowMs;
        if (this.session === undefined) this.readConnectResponse(bytes);
      },
      drained: () => undefined,
      closed: () => this.lose(),
    });
    this.connection.write(connectRequest('', NO_PASSWORD, 0, false, options.timeoutMs));
    this.tick();
  }

  /** Asks for one event when the znode at `path` changes. */
  watch(path: string): void {
    this.sentMs = this.world.nowMs;
    this.connection.write(request(1, opcodes.exists, readBody(path, true)));
  }

  private readConnectResponse(bytes: Uint8Array): void {
    this.responseBytes = Buffer.concat([this.responseBytes, bytes]);
    const isComplete =
      this.responseBytes.length >= 4 &&
      this.responseBytes.length >= 4 + this.responseBytes.readInt32BE();
    if (isComplete)
      this.session = parseConnectResponse(this.responseBytes.subarray(4)).session as SessionId;
  }

  /**
   * Like the Java and C clients: pings after a third of the timeout, and gives up after two thirds
   * without data.
   */
  private tick(): void {
    const { timeoutMs, readEveryMs = Number.POSITIVE_INFINITY } = this.options;
    const nowMs = this.world.nowMs;
    if (nowMs - this.receivedMs > (timeoutMs * 2) / 3) this.lose();
    if (this.lostMs !== undefined) return;
    if (this.session !== undefined && nowMs - this.sentMs >= Math.min(readEveryMs, timeoutMs / 3)) {
      this.sentMs = nowMs;
      const isRead = readEveryMs < timeoutMs / 3;
      this.connection.write(
        isRead
          ? request(1, opcodes.exists, readBody('/'))
          : request(specialXids.ping, opcodes.ping),
      );
    }
    this.world.scheduler.after(TICK_US, () => this.tick());
  }

  private lose(): void {
    if (this.lostMs !== undefined) return;
    this.lostMs = this.world.nowMs;
    this.connection.destroy();
  }
}
