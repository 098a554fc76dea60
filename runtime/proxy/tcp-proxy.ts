/** Forwards each TCP connection to one instance of a service. */
import { createServer, type Server, type Socket } from 'node:net';
import { abort } from '../net/abort.ts';
import type { Backend, Balancer } from './balancer.ts';
import type { Flow } from './forwarding/flows.ts';
import { connectUpstream, SOCKET_OPTIONS } from './forwarding/sockets.ts';
import { closeGracefully, Tunnel } from './forwarding/tunnel.ts';

export function createTcpProxy(balancer: Balancer): Server {
  return createServer({ ...SOCKET_OPTIONS, allowHalfOpen: true }, (client) =>
    new Connection(balancer, client).forward(),
  );
}

/** One connection of a client, with all attempts to find an instance for it. */
class Connection {
  private readonly balancer: Balancer;
  private readonly client: Socket;
  private failed: Backend[] = [];
  /** Monotonic time. */
  private heldSinceMs: number | undefined;
  /** What the client has sent already, for the next instance. */
  private firstChunk: Buffer | undefined;
  /** An instance's own refusal, for the client if no instance accepts it. */
  private refusal: Buffer | undefined;
  private readonly retry = () => {
    this.failed = [];
    this.forward();
  };

  constructor(balancer: Balancer, client: Socket) {
    this.balancer = balancer;
    this.client = client;
    client.on('error', () => client.destroy());
    client.on('close', () => balancer.held.cancel(this.retry));
  }

  forward(): void {
    const { balancer, client } = this;
    if (client.destroyed) return;
    let tunnel: Tunnel | undefined;
    const flow: Flow = {
      getActivity: () => tunnel?.getActivity() ?? 'busy',
      check: () => tunnel?.check(),
      redirect: (activity) => tunnel?.redirect(activity),
      close: () => tunnel?.close(),
    };
    const backend = balancer.acquire(flow, this.failed, true);
    if (backend === undefined) {
      this.holdOrReject();
      return;
    }
    const { address, ports } = backend.endpoint;
    const upstream = connectUpstream(address, ports[0]!, true);
    const onError = ({ message }: Error) => this.tryNext(backend, message);
    balancer.limitConnectTime(upstream, this.failed.length);
    upstream.once('error', onError).once('close', () => balancer.release(backend, flow, true));
    upstream.once('connect', () => {
      balancer.countRequest(backend);
      tunnel = new Tunnel(client, upstream.off('error', onError), backend, flow, {
        onMove: (chunk) => {
          this.firstChunk = chunk;
          this.heldSinceMs = undefined;
          this.retry();
        },
        onRefused: (chunk, refusal) => {
          this.firstChunk = chunk;
          this.refusal = refusal;
          this.tryNext(backend, 'it accepts no clients at present');
        },
      });
      tunnel.start(this.firstChunk);
      this.firstChunk = undefined;
    });
  }

  private tryNext(backend: Backend, reason: string): void {
    this.balancer.traffic.countError(backend.endpoint.index, reason);
    backend.avoid();
    this.failed.push(backend);
    this.forward();
  }

  private holdOrReject(): void {
    const { balancer, client, refusal } = this;
    this.heldSinceMs ??= performance.now();
    const rejection = balancer.held.hold(this.retry, this.heldSinceMs);
    if (rejection === undefined) return;
    balancer.traffic.countRejection(rejection);
    if (refusal === undefined) abort(client);
    else closeGracefully(client.end(refusal));
  }
}
