/**
 * Runs a command with a cluster connection, which is always closed afterwards.
 *
 * A command may run inside a task on an agent-only host: a joined host without a coord or master,
 * which has no passwords and issues logins only if an operator trusts it with its accounts. Without
 * a login, the command can still ask the task's agent about its own job.
 */

import type { Command } from 'commander';
import {
  AGENT_ONLY_VARIABLE,
  AGENT_URL_VARIABLE,
  OWN_JOB_ONLY,
  TASK_TOKEN_VARIABLE,
} from '#protocol/agents/task-relay.ts';
import { LOCAL_USER } from '#protocol/auth/owners.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { type Connection, NoConnectionError } from '#runtime/nats/client-connection.ts';
import { DEFAULT_CLUSTER } from '#runtime/nats/cluster-name.ts';
import { findMembership, parseLoopbackPort } from '#runtime/nats/user-connection.ts';
import { abbreviateTaskIds } from './abbreviate.ts';
import { type Context, createContext, type Platform } from './context.ts';
import { addClusterOptions, getOption, resolveClusterOptions } from './options.ts';

/** The commands that can work through the task's agent, for the calling job only. */
const OWN_JOB_COMMANDS = ['ps', 'explain', 'kill', 'scontrol', 'squeue', 'sacct', 'scancel'];
/**
 * The time for a connection that will hardly succeed, before the command asks its agent. It is
 * short because a job that requeues itself has only the time between its warning and its kill.
 */
const BRIEF_LOGIN_MS = 200;
/** How long a job that requeues itself waits for a supervisor's login, before it asks its agent. */
const URGENT_LOGIN_MS = 3_000;
/** The same for other commands on an agent-only host, which may issue no logins anyway. */
const JOINED_LOGIN_MS = 30_000;
/** In a task, these wait for a leading master as long as for a login, because the task would fail. */
const WAITING_COMMANDS = ['submit', 'sbatch', 'scontrol', 'squeue', 'scancel'];
const OUTAGE_TIMEOUT_MS = 300_000;
const CLUSTER_OPTIONS = ['nats', 'cluster', 'context', 'config'];

/** The dependencies that every command receives. */
export interface CommandDeps {
  readonly platform: Platform;
  /** Records the command's exit code. */
  setExitCode(exitCode: number): void;
}

/**
 * Adds the cluster options, and an action that runs with a connection. `run` receives the command's
 * arguments and then its options, and returns the exit code.
 */
export function setAction<Values extends unknown[]>(
  deps: CommandDeps,
  command: Command,
  run: (context: Context, ...values: Values) => Promise<number>,
): void {
  addClusterOptions(command).action((...values) =>
    runWithCluster(deps, command, (context) => run(context, ...(values as Values))),
  );
}

/**
 * For `command.action`: connects, calls `run`, records its result as the exit code, and
 * disconnects.
 */
export async function runWithCluster(
  deps: CommandDeps,
  command: Command,
  run: (context: Context) => Promise<number>,
): Promise<void> {
  const { platform } = deps;
  const json = getOption(command, 'json') === true;
  const report = (text: string) => platform.stderr.write(`mesozoo: ${text}\n`);
  const name = command.parent?.parent ? undefined : command.name();
  const connection = await connectCommand(platform, command, name, { report });
  try {
    // Without this race, a command that only subscribes would never notice that NATS has revoked
    // its login.
    const thrownOut = connection.loginRevoked?.then((error) => Promise.reject(error));
    const running = run(createContext(platform, connection, json));
    deps.setExitCode(await (thrownOut ? Promise.race([running, thrownOut]) : running));
  } catch (error) {
    if (!json && error instanceof MesozooError)
      error.message = await abbreviateTaskIds(connection, error.message);
    throw error;
  } finally {
    await connection.close();
  }
}

export interface CommandConnectOptions {
  /** Gets warnings and progress. */
  readonly report?: (text: string) => void;
  /** The command concerns only the calling job, and cannot wait long for a login. */
  readonly isUrgent?: boolean;
}

/**
 * Connects with a login or, in a task that has none, through its agent
 * (docs/design/access.md#a-task-without-a-login).
 *
 * `name` is that of a top-level command, or of a Slurm command.
 * Rejects as `resolveAddress` and `connectCluster` do.
 */
export async function connectCommand(
  platform: Platform,
  command: Command,
  name = '',
  { report, isUrgent }: CommandConnectOptions = {},
): Promise<Connection> {
  const { env } = platform;
  // An option may name another cluster. Variables come from the submitter, and so name this one.
  const isNamed = CLUSTER_OPTIONS.some((option) => getOption(command, option) !== undefined);
  const { [AGENT_URL_VARIABLE]: url, [TASK_TOKEN_VARIABLE]: token } = env;
  const hasAgent = url && token && !isNamed;
  try {
    const { address, warnings } = await resolveClusterOptions(command, env);
    for (const warning of warnings) report?.(warning);
    const mayUseAgent = hasAgent && OWN_JOB_COMMANDS.includes(name);
    const isJoined = env[AGENT_ONLY_VARIABLE] && !address.credentials;
    // The task has inherited its submitter's loopback address, but runs on an agent-only host,
    // where that address does not lead to its cluster. We try it only briefly, and then the `catch`
    // below turns to the agent.
    if (
      mayUseAgent &&
      isJoined &&
      parseLoopbackPort(address.url) &&
      !(await findMembership(address))
    )
      return await platform.connect(address, report, { timeoutMs: BRIEF_LOGIN_MS });
    const loginTimeoutMs = isUrgent ? URGENT_LOGIN_MS : JOINED_LOGIN_MS;
    const timeouts = mayUseAgent && (isUrgent || isJoined) ? { loginTimeoutMs } : {};
    const connection = await platform.connect(address, report, timeouts);
    return hasAgent && WAITING_COMMANDS.includes(name) ? extendRetries(connection) : connection;
  } catch (error) {
    if (!hasAgent) throw error;
    const refusal = explainMissingLogin(error);
    if (!OWN_JOB_COMMANDS.includes(name)) throw refusal;
    const { connectThroughAgent } = await import('#runtime/net/agent-connection.ts');
    const cluster = env.SLURM_CLUSTER_NAME || env.MESOZOO_CLUSTER || DEFAULT_CLUSTER;
    const owner = env.MESOZOO_OWNER || LOCAL_USER;
    return connectThroughAgent({ url, token, cluster, owner }, refusal);
  }
}

/**
 * Lets requests be retried for at least `timeoutMs`. A caller that passes a timeout of 0 wants a
 * single try, and keeps it.
 */
export function extendRetries(connection: Connection, timeoutMs = OUTAGE_TIMEOUT_MS): Connection {
  return {
    ...connection,
    call: (name, request, options = {}) => {
      const { retryTimeoutMs: ownMs = timeoutMs } = options;
      const retryTimeoutMs = ownMs === 0 ? 0 : Math.max(ownMs, timeoutMs);
      return connection.call(name, request, { ...options, retryTimeoutMs });
    },
  };
}

/** Returns an error with the exit code of `cause`. Throws an unexpected one. */
function explainMissingLogin(cause: unknown): Error {
  const explain = (reason: string) => `${OWN_JOB_ONLY}. The login failed: ${reason}`;
  if (cause instanceof MesozooError)
    return new MesozooError(cause.code, explain(cause.message), { cause });
  if (!(cause instanceof NoConnectionError)) throw cause;
  // The message of its cause does not suggest starting a cluster.
  const { message } = cause.cause instanceof Error ? cause.cause : cause;
  return new NoConnectionError(explain(message), { cause });
}
