/** Intentional differences in the master's operator API. */
import type { IntentionalDifference } from './difference.ts';

export const operatorDifferences: readonly IntentionalDifference[] = [
  {
    behaviour: 'Framework lists always end with a built-in framework named `tasks`.',
    reason:
      'It runs the tasks from `mesozoo submit` and `sbatch`, which Mesos tools should see too.',
    pattern:
      /\.frameworks\[tasks\]: surplus |master\/frameworks_(active|connected)(\]\.value)?: Mesos (0, ours 1|1, ours 2)$/,
  },
  {
    behaviour:
      "A master's `flags` list only the Mesos flags that have an equivalent, with its own values.",
    reason:
      'A flag without effect would be misleading. Failure timeouts are shorter, and the default policy is `fcfs`.',
    pattern:
      / \/(state|flags|api\/v1) body\.(get_flags\.)?flags[.[]((?!(hostname|port)\b)\w+\]?: missing |(\w+_(timeouts?|interval|sorter)|max_completed_frameworks)(\]\.value)?: Mesos )/,
  },
  {
    behaviour: '`/roles` sums the ports of all agents.',
    reason:
      "Mesos counts a port number once, however many agents have it. A role's port limit applies to the sum.",
    pattern: / \/roles body\.roles\[\w+\]\.\w+\.ports: Mesos 1001, ours 2002$/,
  },
  {
    behaviour: "A master's metrics include no agent metrics.",
    reason: "The recording has them only because its agents ran in the master's process.",
    pattern:
      / \/metrics\/snapshot body\.(slave|gc|containerizer|resource_provider_manager)\/\S+: missing /,
  },
  {
    behaviour:
      'There are no metrics for `master/operations/…`, allocator latency, registry size or ensemble size.',
    reason:
      'Operations complete immediately and are counted per framework, the allocator has no queue, and the coords report on the znode tree.',
    pattern:
      /[.[](master\/operations\/|allocator\/mesos\/allocation_run_latency_ms|registrar\/(registry_size_bytes|log\/ensemble_size))\S*: missing /,
  },
];
