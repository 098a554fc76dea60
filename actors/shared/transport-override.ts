/** Derives one transport from another. */
import type { Transport } from '../ports/actor.ts';

/** Returns a transport with these methods, which delegates everything else to `transport`. */
export function overrideTransport(
  transport: Transport,
  methods: Partial<Pick<Transport, 'publish' | 'subscribe' | 'serve' | 'onConnection'>>,
): Transport {
  return {
    inbox: transport.inbox,
    owner: transport.owner,
    replyPrefixes: transport.replyPrefixes,
    servers: transport.servers,
    get maxPayloadBytes() {
      return transport.maxPayloadBytes;
    },
    publish: (subject, payload, options) => transport.publish(subject, payload, options),
    subscribe: (subject, handler, options) => transport.subscribe(subject, handler, options),
    serve: (endpoint, handler) => transport.serve(endpoint, handler),
    isConnected: () => transport.isConnected(),
    onConnection: (handler) => transport.onConnection(handler),
    ...methods,
  };
}
