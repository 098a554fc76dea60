/** A client of ZooKeeper as one who holds a lock relies on it: it pings, and believes in its session until it loses its connection. */
import type { SessionId } from '../../../../../protocol/core/ids.ts';
import { Life } from '../../../../../simulation/life.ts';
import type { World } from '../../../../../simulation/world.ts';
import type { TcpConnection } from '../../../../ports/actor.ts';
import { opcodes, specialXids } from '../wire/opcodes.ts';
import { hello, readBody, request, welcome } from './frames.ts';

const NOBODY = Buffer.alloc(16);
const TICK_US = 10_000;

export interface LockHolderOptions {
  readonly timeoutMs: number;
  /** Reads as often, where it does more than ping. */
  readonly readEveryMs?: number;
}

export class LockHolder {
  readonly name = 'holder';
  session: SessionId | undefined;
  /** When its member has said something last. */
  heardMs: number;
  /** When it has let go. */
  lostMs: number | undefined;
  private readonly world: World;
  private readonly options: LockHolderOptions;
  private readonly connection: TcpConnection;
  private beginning = Buffer.alloc(0);
  private sentMs: number;

  constructor(world: World, member: string, options: LockHolderOptions) {
    this.world = world;
    this.options = options;
    this.heardMs = world.nowMs;
    this.sentMs = world.nowMs;
    this.connection = world.tcp.dial(this.name, new Life(this.name), member, {
      data: (bytes) => {
        this.heardMs = world.nowMs;
        if (this.session === undefined) this.welcomed(bytes);
      },
      drained: () => undefined,
      closed: () => this.lose(),
    });
    this.connection.write(hello('', NOBODY, 0, false, options.timeoutMs));
    this.tick();
  }

  private welcomed(bytes: Uint8Array): void {
    this.beginning = Buffer.concat([this.beginning, bytes]);
    const isWhole =
      this.beginning.length >= 4 && this.beginning.length >= 4 + this.beginning.readInt32BE();
    if (isWhole) this.session = welcome(this.beginning.subarray(4)).session as SessionId;
  }

  /** As the clients in Java and C: a ping after a third of the timeout, the end after two thirds of silence. */
  private tick(): void {
    const { timeoutMs, readEveryMs = Number.POSITIVE_INFINITY } = this.options;
    const nowMs = this.world.nowMs;
    if (nowMs - this.heardMs > (timeoutMs * 2) / 3) this.lose();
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
