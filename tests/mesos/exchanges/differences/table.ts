/** All intentional differences from Mesos. */
import { agentDifferences } from './agent.ts';
import type { IntentionalDifference } from './difference.ts';
import { operatorDifferences } from './operator.ts';
import { schedulerDifferences } from './scheduler.ts';

export const intentionalDifferences: readonly IntentionalDifference[] = [
  {
    behaviour: '`GET /` returns 200 with a list of endpoints.',
    reason:
      'avmesos considers a master dead otherwise. The recorded master ran without its web UI.',
    pattern: / GET \/ status: Mesos 404, ours 200 /,
  },
  {
    behaviour: '`build_user` is `mesozoo`.',
    reason:
      'Clients check the version, so it is reported as 1.11.0. This field identifies the actual server.',
    pattern:
      /\.build_user: Mesos "\w+", ours "mesozoo"$|\/version\?jsonp=\w+ body: .*ours "\w+\(\{.*mesozoo.*\}\)"$/,
  },
  {
    behaviour:
      'Agents have automatic attributes: `cgroups`, `limits.…`, `docker`, `sandbox`, `gpu`.',
    reason: "They describe the host's capabilities, so that constraints can select on them.",
    pattern:
      /\.attributes(\.(cgroups|limits\.\w+|docker|sandbox|gpu): surplus |: surplus \[\{"name":"cgroups")/,
  },
  ...schedulerDifferences,
  ...operatorDifferences,
  ...agentDifferences,
];

/** Renders docs/reference/mesos-differences.md. */
export function renderDifferencesPage(): string {
  return [
    '# Intentional differences from Mesos',
    '',
    "Generated from `tests/mesos/exchanges/differences/` by `npx vitest run tests/mesos/exchanges --update`. Apart from these differences, mesozoo's responses match [the exchanges recorded](../../tests/mesos/exchanges/README.md) from Apache Mesos 1.11.0. [Mesos HTTP API](../integrations/mesos.md) covers what the recordings do not.",
    '',
    '| Difference | Reason |',
    '| --- | --- |',
    ...intentionalDifferences.map(({ behaviour, reason }) => `| ${behaviour} | ${reason} |`),
    '',
  ].join('\n');
}
