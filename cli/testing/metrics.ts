/** Sample metrics of a leading master. */
import type { Metrics, Ratios } from '#protocol/cluster/cluster-api.ts';

export const sampleRatios: Ratios = {
  resourceAllocationRatio: { cpus: 0.125, mem: 0, disk: null },
  resourceOfferedRatio: { cpus: 0.5, mem: 0.25, disk: null },
  resourceReservedRatio: { cpus: 0, mem: 0, disk: null },
  resourceUtilization: { cpus: 0.0625, mem: 0.012 },
  taskSchedulingDelay: { ratio: 0.9, secondsMean: 0.05 },
  taskSuccessRate: 0.8,
};

export function sampleMetrics(given: Partial<Metrics> = {}): Metrics {
  return {
    ...sampleRatios,
    lastMinute: sampleRatios,
    lastHour: sampleRatios,
    taskSchedulingDelay: { ratio: 0.9, secondsMean: 0.05, secondsP50: 0.04, secondsP99: 2 },
    counters: {},
    queues: {},
    roles: {},
    rolesLeftOut: 0,
    ...given,
  };
}
