/** Tasks outlive their agent. When the cluster stops, those of an agent that is not there to end them are ended here. */
import { spawn } from 'node:child_process';
import { closeSync, existsSync, openSync, readdirSync } from 'node:fs';
import type { Transport } from '../../actors/ports/actor.ts';
import type { Terminal } from '../../cli/up/terminal.ts';
import { decode } from '../../protocol/core/codec.ts';
import { subjectsOf } from '../../protocol/nats/subjects.ts';
import type { TaskEvent } from '../../protocol/tasks/task-api.ts';
import { isFinal } from '../../protocol/tasks/task-states.ts';
import { readStopNote } from '../../runtime/agent/host/stop-note.ts';
import { DEFAULT_CLUSTER } from '../../runtime/nats/cluster-name.ts';
import type { DataDirectory } from '../config/data-directory.ts';
import { loneAgentVariables } from '../hosts/join/enrolment.ts';
import { serverCommand } from './server-command.ts';

const CLEANUP_MS = 30_000;
/** Nothing listens there. */
const NO_NATS = 'nats://127.0.0.1:1';

/** `agent-1`, …: all that have ever run from this directory, but for the first `but`. */
export function agentsOf(data: DataDirectory, but = 0): readonly string[] {
  const names = existsSync(data.path) ? readdirSync(data.path) : [];
  return names.filter((name) => numberOf(name) > but);
}

function numberOf(name: string): number {
  return Number(/^agent-(\d+)$/.exec(name)?.[1]);
}

/**
 * Runs `--recover cleanup` for those of the agents that may have left tasks; they must not run themselves.
 * `env`: with MESOZOO_NATS, masters are told at once. Says whether there was such an agent.
 */
export async function endLeftTasks(
  data: DataDirectory,
  agents: readonly string[],
  env: Readonly<Record<string, string>> = {},
): Promise<boolean> {
  const unclean = agents.filter((name) => mayHaveTasks(data, name));
  // One that fails leaves no note, and `tellEndedTasks` says so.
  await Promise.allSettled(unclean.map((name) => cleanUp(data, name, env)));
  return unclean.length > 0;
}

/** Those of a former start with more than `count` agents: nobody would find their tasks again. */
export async function retireAgents(
  terminal: Terminal,
  data: DataDirectory,
  count: number,
): Promise<void> {
  const former = agentsOf(data, count);
  if (former.length === 0) return;
  const all = Math.max(...former.map(numberOf));
  terminal.line(
    `    not started: ${former.join(', ')}; their output and volumes need --agents ${all}`,
  );
  const sinceMs = Date.now();
  if (await endLeftTasks(data, former)) tellEndedTasks(terminal, data, former, sinceMs);
}

/** Each task that ends from now on, whoever owns it. */
export function tellTaskEnds(terminal: Terminal, transport: Transport): void {
  for (const subjects of [subjectsOf(DEFAULT_CLUSTER), subjectsOf(DEFAULT_CLUSTER, '*')])
    transport.subscribe(subjects.taskEvents('*'), ({ payload }) => {
      const { name, taskId, state } = decode(payload).value as unknown as TaskEvent;
      if (isFinal(state)) terminal.line(`    ${name} ${terminal.dim(taskId)} ${state}`);
    });
}

/** By these agents, since that wall time. */
export function tellEndedTasks(
  terminal: Terminal,
  data: DataDirectory,
  agents: readonly string[],
  sinceMs: number,
): void {
  let ended = 0;
  for (const name of agents) {
    const note = readStopNote(data.of(name));
    if (note !== undefined && note.atMs >= sinceMs) ended += note.ended;
    if (mayHaveTasks(data, name))
      terminal.problem(`tasks of ${name} may still run: see ${data.logOf(name)}`);
  }
  terminal.line(`    ${ended} running ${ended === 1 ? 'task was' : 'tasks were'} ended`);
}

function mayHaveTasks(data: DataDirectory, name: string): boolean {
  const sandboxes = `${data.of(name)}/sandboxes`;
  if (readStopNote(data.of(name))?.running === 0 || !existsSync(sandboxes)) return false;
  return readdirSync(sandboxes).some((sandbox) => !sandbox.startsWith('.'));
}

function sharedVariables(data: DataDirectory) {
  const { agent, system } = data.secrets();
  return { MESOZOO_NATS: NO_NATS, MESOZOO_AGENT_SECRET: agent, MESOZOO_SYSTEM_SECRET: system };
}

async function cleanUp(data: DataDirectory, name: string, env: object): Promise<void> {
  const own = loneAgentVariables(data) ?? sharedVariables(data);
  const args = ['--name', name, '--data', data.of(name), '--http', 'off', '--recover', 'cleanup'];
  const log = openSync(data.logOf(name), 'a', 0o600);
  const [node, ...start] = serverCommand('agent');
  const child = spawn(node, [...start, ...args], {
    detached: true,
    stdio: ['ignore', log, log],
    env: { ...process.env, ...own, ...env },
    timeout: CLEANUP_MS,
    killSignal: 'SIGKILL',
  });
  closeSync(log);
  await new Promise((resolve) => child.once('exit', resolve).once('error', resolve));
}
