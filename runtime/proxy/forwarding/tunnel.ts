/** Copies both directions of a connection with backpressure, and passes on a half-close or a reset. */
import type { Socket } from 'node:net';
import { finished } from 'node:stream';
import { abort } from '../../net/abort.ts';
import { ProtocolDetector } from '../observers/detector.ts';
import type { Activity, Observer } from '../observers/observer.ts';
import type { Drain } from './drain.ts';
import type { Flow } from './flows.ts';
import { checkHalfClosed, wasReset } from './sockets.ts';

/** How long a client that has lost its instance may keep its side of the connection open. */
const DETACHED_MS = 5000;

interface Backend {
  readonly drain: Drain | undefined;
}

export interface TunnelOptions {
  /** By default, the protocol is detected. */
  readonly observer?: Observer;
  /** Connects the paused client to another instance, which must first get `chunk`. */
  readonly onMove?: (chunk: Buffer) => void;
  /** The same, after the instance has sent `refusal`, which the client has not seen. */
  readonly onRefused?: (chunk: Buffer, refusal: Buffer) => void;
}

export class Tunnel {
  private readonly client: Socket;
  private readonly upstream: Socket;
  private readonly backend: Backend;
  /** The backend's entry for this connection, which delegates to this tunnel. */
  private readonly flow: Flow;
  private readonly options: TunnelOptions;
  private observer: Observer;
  private readonly clientListeners = {
    data: (chunk: Buffer) => this.sendToServer(chunk),
    end: () => this.upstream.end(),
    drain: () => this.upstream.resume(),
    error: () => abort(this.upstream),
  };

  constructor(
    client: Socket,
    upstream: Socket,
    backend: Backend,
    flow: Flow,
    options: TunnelOptions,
  ) {
    this.client = client;
    this.upstream = upstream;
    this.backend = backend;
    this.flow = flow;
    this.options = options;
    this.observer =
      options.observer ??
      new ProtocolDetector((next) => {
        this.observer = next;
      });
  }

  /** `firstChunk` has been read from the client already. */
  start(firstChunk?: Buffer): void {
    const { client, upstream } = this;
    client.allowHalfOpen = upstream.allowHalfOpen = true;
    for (const [event, listener] of Object.entries(this.clientListeners))
      client.on(event, listener);
    upstream.on('data', (chunk: Buffer) => this.sendToClient(chunk));
    upstream.on('end', () => (wasReset(upstream) ? abort(client) : client.end()));
    upstream.on('drain', () => client.resume());
    upstream.on('error', () => abort(client)).resume();
    client.resume();
    if (firstChunk !== undefined) this.sendToServer(firstChunk);
    // A side may have closed before we added our listeners, for example a client that gave up while
    // the proxy was connecting to the instance.
    if (client.destroyed) abort(upstream);
    else if (upstream.destroyed) abort(client);
    else if (client.readableEnded) upstream.end();
  }

  getActivity(): Activity {
    // The rest of a reply may wait in the instance's socket until a slow client has read on.
    if (this.client.writableNeedDrain) return 'busy';
    if (this.upstream.writableLength > 0) return 'busy';
    return this.observer.getActivity();
  }

  /**
   * Call periodically. After the instance has closed its side, a client's connection pool may keep
   * the other side open for hours. This finds out whether the instance is gone altogether.
   */
  check(): void {
    if (this.client.writableFinished) checkHalfClosed(this.upstream);
  }

  /**
   * Call while the instance is being retired. Asks the client to leave if its protocol has a
   * message for that. An idle connection then moves to another instance if it has no state, or is
   * closed.
   */
  redirect(activity: Activity): void {
    const { client, upstream, observer, options } = this;
    if (upstream.destroyed || client.writableEnded) return;
    const goAway = observer.takeGoAway?.();
    if (goAway !== undefined) client.write(goAway);
    if (activity !== 'idle') return;
    if (observer.isStateless && options.onMove && !client.readableEnded) this.move(options.onMove);
    else this.close();
  }

  close(): void {
    const { client } = this;
    if (this.upstream.destroyed) return;
    this.detach();
    if (!client.writableEnded) client.end(this.observer.getCloseMessage?.() ?? '');
    closeGracefully(client);
  }

  private sendToServer(chunk: Buffer): void {
    this.observer.onClientData(chunk);
    if (!this.upstream.write(chunk)) this.client.pause();
  }

  private sendToClient(chunk: Buffer): void {
    const { observer, options } = this;
    if (this.upstream.destroyed) return;
    const replay = observer.getReplay?.(chunk);
    if (replay !== undefined && options.onRefused) {
      this.detach();
      options.onRefused(replay, chunk);
      return;
    }
    observer.onServerData(chunk);
    if (!this.client.write(chunk)) this.upstream.pause();
    this.backend.drain?.advanceFlow(this.flow);
  }

  /** Closing the connection instead would fail a request that the client is just sending. */
  private move(onMove: (chunk: Buffer) => void): void {
    const { client } = this;
    this.detach();
    const cancel = () => {
      clearTimeout(timer);
      client.off('data', onData).off('end', giveUp).off('close', cancel);
    };
    const giveUp = () => {
      cancel();
      closeGracefully(client);
    };
    const onData = (chunk: Buffer) => {
      cancel();
      client.pause();
      onMove(chunk);
    };
    const timer = setTimeout(giveUp, DETACHED_MS);
    client.on('data', onData).on('end', giveUp).on('close', cancel).resume();
  }

  /**
   * Ends the instance's side, and leaves the client paused. The backend lists the flow until that
   * socket has closed, so `redirect` and `close` may still be called. They then find `upstream`
   * destroyed.
   */
  private detach(): void {
    for (const [event, listener] of Object.entries(this.clientListeners))
      this.client.off(event, listener);
    this.client.pause();
    this.upstream.removeAllListeners('end').removeAllListeners('drain').destroy();
  }
}

/** Discards what the client still sends, because closing with unread bytes would reset it. */
export function closeGracefully(client: Socket): void {
  client.resume().end();
  finished(client, { readable: false }, () => {
    const timer = setTimeout(() => client.destroy(), DETACHED_MS).unref();
    client.once('close', () => clearTimeout(timer));
  });
}
