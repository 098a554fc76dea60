import { availableParallelism, freemem, loadavg, totalmem } from 'node:os';

/** Returns load and memory under the names of Mesos' `/system/stats.json`. */
export function getSystemStats(): Record<string, number> {
  const [avg_load_1min = 0, avg_load_5min = 0, avg_load_15min = 0] = loadavg();
  return {
    avg_load_15min,
    avg_load_1min,
    avg_load_5min,
    cpus_total: availableParallelism(),
    mem_free_bytes: freemem(),
    mem_total_bytes: totalmem(),
  };
}
