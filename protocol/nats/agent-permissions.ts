/** What NATS lets the agent of one joined machine say and hear (decision 50). tests/cluster/hostile-agent.test.ts tries the rest. */
import { ANY_MACHINE, inboxOfMachine, subjectsOf } from './subjects.ts';

/** Of every connection there is: `_INBOX.<id>`, `_MZ_INBOX.<role>.<id>`, `_MZ_INBOX.<user or machine>.<name>.<id>`. */
const inboxes = ['_INBOX.*', '_MZ_INBOX.*.*', '_MZ_INBOX.*.*.*'];

/**
 * Allow lists. Never to be given together with `allow_responses`: whoever asks the agent would then choose a subject on
 * which it may publish.
 */
export function agentPermissions(
  cluster: string,
  machine: string,
): { publish: string[]; subscribe: string[] } {
  const subjects = subjectsOf(cluster);
  return {
    publish: [
      `${subjects.ofMachine(machine)}.>`,
      subjects.agentAsks('*'),
      // Files of other agents, which want to see a grant. The other subjects there have tokens that cannot be guessed.
      subjects.atMachine(undefined),
      subjects.atMachine('*'),
      // `uris` of tasks name znodes that everybody may read.
      subjects.znode('get'),
      ...inboxes.flatMap((inbox) => [`${inbox}.at.${machine}.>`, `${inbox}.at.${ANY_MACHINE}.>`]),
    ],
    subscribe: [
      subjects.toMachine(machine),
      subjects.whoLeads(),
      subjects.atMachine(machine),
      subjects.logLevel(),
      subjects.inspectStart(),
      `${inboxOfMachine(machine)}.>`,
    ],
  };
}
