/** Answers a master's requests for images. They need no resources, and are not checkpointed. */

import type { MasterMessages } from '#protocol/agents/messages.ts';
import type { ImageResult } from '#protocol/services/spec/images.ts';
import type { Processes } from '../../ports/processes.ts';

export class ImageFetcher {
  private readonly processes: Pick<Processes, 'fetchImage'>;
  private readonly inProgress = new Set<string>();

  constructor(processes: Pick<Processes, 'fetchImage'>) {
    this.processes = processes;
  }

  /** A repetition of a request that is in progress gets a reply without a result. */
  fetch(message: MasterMessages['fetchImage'], reply: (result?: ImageResult) => void): void {
    const { epoch, service, requestId, name, pull } = message;
    const key = `${epoch} ${service} ${requestId}`;
    if (this.processes.fetchImage === undefined) reply({ error: 'this agent cannot run images' });
    else if (this.inProgress.has(key)) reply();
    else {
      this.inProgress.add(key);
      this.processes.fetchImage({ name, pull }, (result) => {
        this.inProgress.delete(key);
        reply(result);
      });
    }
  }
}
