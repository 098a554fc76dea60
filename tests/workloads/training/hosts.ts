/**
 * A small lab: the first host `head`, and the agent-only hosts `gpu1` and `gpu2`, which have no
 * login and detect their GPUs. One host hides faults, and so do GPUs that are declared by hand.
 */
import { join } from 'node:path';
import { StandInNvidiaSmi } from '../../support/nvidia/nvidia-smi.ts';
import { createExampleHosts, type ExampleHostsOptions } from '../tools/example-hosts.ts';

type GpuHostName = 'gpu1' | 'gpu2';

export interface TrainingHostsOptions
  extends Pick<ExampleHostsOptions, 'hosts' | 'prepare' | 'upOptions'> {
  /** Default: 4. */
  readonly gpusPerHost?: number;
}

/** Registers the cluster's hooks for one test file. The hosts share a copy of examples/pytorch. */
export function createTrainingHosts(options: TrainingHostsOptions = {}) {
  const standIns = new Map<string, StandInNvidiaSmi>();
  const cluster = createExampleHosts('pytorch', 'pytorch.md', {
    ...options,
    hosts: { head: {}, gpu1: {}, gpu2: {}, ...options.hosts },
    prepare(host) {
      if (host.name !== 'head') {
        const gpus = Array.from({ length: options.gpusPerHost ?? 4 }, () => ({}));
        standIns.set(host.name, new StandInNvidiaSmi(host.path('/usr/local/bin'), { gpus }));
      }
      return options.prepare?.(host);
    },
  });

  return {
    ...cluster,
    getHost: (name: 'head' | GpuHostName) => cluster.hosts.find((host) => host.name === name)!,
    getNvidiaSmi: (name: GpuHostName) => standIns.get(name)!,
    /** Returns the path of a file in the shared directory. */
    getPath: (name: string) => join(cluster.directory, name),
  };
}
