/**
 * How a task without a login reaches its own job through its agent
 * (docs/design/access.md#a-task-without-a-login): it posts the JSON of `mz.task.<name>` to
 * `$MESOZOO_AGENT_URL/task/<name>`, with its token as a bearer token.
 */

export const TASK_RELAY_PATH = '/task';
export const AGENT_URL_VARIABLE = 'MESOZOO_AGENT_URL';
export const TASK_TOKEN_VARIABLE = 'MESOZOO_TASK_TOKEN';

export const relayedRequests = [
  'get',
  'list',
  'explain',
  'output',
  'signal',
  'kill',
  'requeue',
] as const;
export type RelayedRequestName = (typeof relayedRequests)[number];

/** These requests have only a few short fields. */
export const RELAYED_BYTES_MAX = 2048;
/** How long an agent waits for the leader's reply. */
export const RELAY_TIMEOUT_MS = 10_000;

export const OWN_JOB_ONLY =
  'without a login, a task can only read, signal and requeue its own job, named by its number; for more, its host must be trusted with its accounts, or you run \'eval "$(mesozoo whoami --env)"\' before you submit it, which gives your password to its hosts';

/** Set for a task on an agent-only host, where no server of its cluster listens on loopback. */
export const AGENT_ONLY_VARIABLE = 'MESOZOO_AGENT_ONLY';
