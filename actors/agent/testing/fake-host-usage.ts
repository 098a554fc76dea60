/** A host whose ports, GPUs and health check a test controls. */
import type { Clock } from '../../ports/actor.ts';
import type { GpuSample, HostUsage } from '../../ports/host-usage.ts';
import type { HostGpus } from '../model/gpus.ts';

export class FakeHostUsage {
  readonly listening = new Set<number>();
  readonly busyGpus = new Map<string, number>();
  /** The GPUs that work. */
  readonly samples: Map<string, GpuSample>;
  /** Takes effect at the agent's next start. */
  hasHealthCheck = false;
  checkError: string | undefined;
  diskError: string | undefined;
  headroomError: string | undefined;
  /** A reading takes this long, and shows the state at its beginning. */
  readingMs = 1;
  private readonly hasGpus: boolean;

  constructor(gpus: HostGpus | undefined) {
    this.hasGpus = gpus !== undefined;
    this.samples = new Map(gpus?.all.map(({ id, parentId = id }) => [parentId, {}]));
  }

  attach(clock: Pick<Clock, 'after'>): HostUsage {
    const { hasHealthCheck, hasGpus } = this;
    const read: HostUsage['read'] = (done) => {
      const { checkError, samples, busyGpus } = this;
      const reading = structuredClone({ checkError, gpus: { samples }, busyGpus });
      clock.after(this.readingMs, () => done(reading));
    };
    return {
      listeningPorts: () => this.listening,
      checkDisk: () => this.diskError,
      checkHeadroom: () => this.headroomError,
      hasHealthCheck,
      ...((hasHealthCheck || hasGpus) && { read }),
    };
  }
}
