/** What a person learns from the posts that receiver.cjs has accepted. */
import { existsSync, readFileSync } from 'node:fs';
import { getProblemKey, type Problem } from '#protocol/cluster/problems.ts';
import type { Timeline } from '../drill/timeline.ts';
import type { AgingCluster } from './cluster.ts';

interface Post {
  readonly text: string;
  readonly raised: readonly Problem[];
  readonly resolved: readonly Problem[];
}

export class Inbox {
  /** The keys of the problems that were raised, and not resolved since. */
  readonly open = new Set<string>();
  postCount = 0;
  private readonly cluster: AgingCluster;
  private readonly timeline: Timeline;
  private allowed: readonly string[] = [];

  constructor(cluster: AgingCluster, timeline: Timeline) {
    this.cluster = cluster;
    this.timeline = timeline;
  }

  /** From now on, a post about a problem with any other key fails the drill. */
  allow(keys: readonly string[]): void {
    this.read();
    this.allowed = keys;
  }

  read(): void {
    for (const line of this.readLines('webhook').slice(this.postCount)) {
      const { text, raised, resolved }: Post = JSON.parse(line);
      this.postCount += 1;
      this.timeline.note(`day ${this.cluster.clocks.day}: posted: ${text}`);
      for (const key of [...raised, ...resolved].map(getProblemKey))
        if (!this.allowed.includes(key)) this.timeline.fail(`${key} was posted without a cause`);
      for (const key of raised.map(getProblemKey)) this.open.add(key);
      for (const key of resolved.map(getProblemKey)) this.open.delete(key);
    }
  }

  countHeartbeats(): number {
    return this.readLines('heartbeat').length;
  }

  private readLines(name: string): string[] {
    const path = this.cluster.getPath(`${name}.jsonl`);
    return existsSync(path) ? readFileSync(path, 'utf8').split('\n').slice(0, -1) : [];
  }
}
