/** Reads all of the workload's znodes linearizably at the end of a run. */

import { SessionClient } from '#actors/client/session/session-client.ts';
import type { Actor, Ports } from '#actors/ports/actor.ts';
import type { FinalTree } from '../../records/znode-history.ts';

export class FinalReader implements Actor {
  private readonly session: SessionClient;
  private readonly roots: readonly string[];
  private readonly nodes = new Map<string, { data: string; version: number }>();
  private outstanding = 0;
  private error: string | undefined;

  constructor(ports: Ports, options: { cluster: string; roots: readonly string[] }) {
    this.roots = options.roots;
    this.session = new SessionClient(ports, {
      cluster: options.cluster,
      timeoutMs: 10_000,
      reopen: false,
    });
  }

  start(): void {
    this.session.open();
    for (const root of this.roots) this.read(root);
  }

  endTurn(): void {
    // Nothing is batched.
  }

  stop(done: () => void): void {
    this.session.close(done);
  }

  /** Returns undefined while reads are outstanding; throws if a read failed. */
  result(): FinalTree | undefined {
    if (this.error !== undefined) throw new Error(this.error);
    return this.outstanding === 0 ? { nodes: this.nodes } : undefined;
  }

  private read(path: string): void {
    this.outstanding += 2;
    this.session.request('get', { path, linearizable: true }, (answer) => {
      this.outstanding--;
      if (answer.ok) {
        const data = new TextDecoder().decode(answer.value.data as Uint8Array);
        this.nodes.set(path, { data, version: answer.value.stat.version });
      } else if (answer.error.code !== 'NO_NODE') this.error = `${path}: ${answer.error.message}`;
    });
    this.readChildren(path, undefined);
  }

  private readChildren(path: string, after: string | undefined): void {
    this.session.request(
      'children',
      { path, linearizable: true, ...(after !== undefined && { after }) },
      (answer) => {
        this.outstanding--;
        if (!answer.ok) {
          if (answer.error.code !== 'NO_NODE') this.error = `${path}: ${answer.error.message}`;
          return;
        }
        const { children, more } = answer.value;
        for (const child of children) this.read(`${path}/${child}`);
        if (more) {
          this.outstanding++;
          this.readChildren(path, children.at(-1));
        }
      },
    );
  }
}
