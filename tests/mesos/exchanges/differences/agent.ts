/** Intentional differences in the agent API. */
import type { IntentionalDifference } from './difference.ts';

export const agentDifferences: readonly IntentionalDifference[] = [
  {
    behaviour:
      "An agent's `flags` list only the Mesos flags that apply to it, with its own values.",
    reason: 'The agent has different options, and a flag without effect would be misleading.',
    pattern:
      /\/slave\(\d\)\/(state|flags) body\.flags\.((?!(hostname|port|work_dir|resources):)\w+: missing|work_dir: Mesos )/,
  },
  {
    behaviour:
      "The executor of a command task has exactly the task's resources (Mesos adds 0.1 cpus and 32 MB), and ends with the task.",
    reason: 'There is no executor process: the agent runs the command itself.',
    pattern:
      /\/slave\(\d\)\/.*((resources\.cpus|cpus_soft_limit): Mesos 0\.2, ours 0\.1|resources\.mem: Mesos 64, ours 32|limit_bytes: Mesos 67108864, ours 33554432|\.(executors\[[^\]]+\]: missing|completed_executors\[[^\]]+\]: surplus) \{"id":"ended".*|completed_executors\[.*resources\.(mem: Mesos 32|cpus: Mesos 0\.1), ours 0)$/,
  },
  {
    behaviour:
      "An executor's `directory` has a different layout. `/files/…` also accepts the sandbox paths that Mesos would use.",
    reason: 'The field shows the real location of the sandbox.',
    pattern: /\/slave\(\d\)\/state .*\]\.directory: Mesos /,
  },
  {
    behaviour: 'Agents do not advertise the RESOURCE_PROVIDER capability.',
    reason: 'Storage resource providers (CSI) are not supported.',
    pattern: /\.capabilities\[RESOURCE_PROVIDER\]: missing/,
  },
];
