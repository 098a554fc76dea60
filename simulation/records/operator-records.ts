/**
 * The operator's commands and their replies. The records survive crashes of the operator's process.
 */
export type CommandName =
  'role.set' | 'role.remove' | 'policy.set' | 'cluster.drain' | 'cluster.undrain' | 'cluster.gone';

export interface OperatorCommand {
  /**
   * The role, agent or policy that the command changes. Each target has at most one open command.
   */
  readonly target: string;
  readonly name: CommandName;
  readonly request: Readonly<Record<string, unknown>>;
  /** Undefined until the command is acknowledged. */
  reply: Readonly<Record<string, unknown>> | undefined;
  repliedAtMs: number;
}

/**
 * Maximum delay of a duplicated request. The next command on a target waits this long, so that no
 * duplicate can undo it.
 */
const REPEATS_MS = 5_000;

export class OperatorRecords {
  /** The latest command on each target. */
  readonly commands = new Map<string, OperatorCommand>();

  get open(): readonly OperatorCommand[] {
    return [...this.commands.values()].filter(({ reply }) => reply === undefined);
  }

  maySend(target: string, nowMs: number): boolean {
    const last = this.commands.get(target);
    return (
      last === undefined || (last.reply !== undefined && nowMs - last.repliedAtMs > REPEATS_MS)
    );
  }

  add(
    target: string,
    name: CommandName,
    request: Readonly<Record<string, unknown>>,
  ): OperatorCommand {
    const command = { target, name, request, reply: undefined, repliedAtMs: 0 };
    this.commands.set(target, command);
    return command;
  }
}
