/** A connection whose actor can probe its other servers, and move it to one of them. */
import type { ServerPool } from '#actors/ports/actor.ts';
import { Lifetime } from '../core/lifetime.ts';
import { SimulatedConnection } from './connection.ts';

export class PooledConnection extends SimulatedConnection {
  readonly servers: ServerPool | undefined = this.hosts.length > 1 ? this.createPool() : undefined;
  probeCount = 0;

  private createPool(): ServerPool {
    return {
      listOthers: () => this.hosts.filter((host) => host !== this.host).map(String),
      probe: (server, subject, onReply) => this.probe(Number(server), subject, onReply),
      switchTo: (server) => {
        this.preferredHost = Number(server);
        this.sever('clean');
      },
    };
  }

  private probe(host: number, subject: string, onReply: () => void): () => void {
    const { node } = this;
    const inbox = `${this.inbox}-probe${++this.probeCount}`;
    const lifetime = new Lifetime(node);
    const connection = new SimulatedConnection(this.server, lifetime, {
      node,
      inbox,
      hosts: [host],
    });
    connection.subscribe(inbox, ({ status }) => {
      if (status === undefined) this.lifetime.input(() => lifetime.isAlive && onReply());
    });
    connection.publish(subject, new Uint8Array(0), { reply: inbox });
    return () => lifetime.end();
  }
}
