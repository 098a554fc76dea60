/** Drives ZooKeeper's shell (zkCli.sh) line by line. */
import { classPath } from './foreign-clients.ts';
import { Interactive } from './interactive.ts';

export class Shell {
  readonly #program: Interactive;
  /** Watch events that appeared in the output of commands. */
  readonly #told: string[] = [];
  #asked = 0;

  constructor(servers: string) {
    this.#program = new Interactive('java', [
      ...['-Xmx128m', '-Duser.timezone=UTC', '-cp', classPath],
      ...['org.apache.zookeeper.ZooKeeperMain', '-server', servers],
    ]);
  }

  /** Runs a command, and returns its output lines without watch events. */
  async ask(command: string): Promise<string[]> {
    this.#asked += 1;
    // There is no prompt without a terminal, so a command with known output marks the end.
    const end = `/the-end-of-answer-${this.#asked}`;
    this.#program.type(command);
    this.#program.type(`ls ${end}`);
    const written = await this.#program.until(`Node does not exist: ${end}\n`);
    return written.split('\n').filter((line) => {
      if (line.startsWith('WatchedEvent ')) this.#told.push(line);
      return line !== '' && line !== 'WATCHER::' && !line.startsWith('WatchedEvent ');
    });
  }

  /** Waits for a watch event, such as "NodeCreated" on "/path". */
  async untilTold(type: string, path: string): Promise<void> {
    const event = `type:${type} path:${path}`;
    const at = this.#told.findIndex((line) => line.endsWith(event));
    if (at >= 0) this.#told.splice(at, 1);
    else await this.#program.until(`${event}\n`);
  }

  /** Returns the shell's exit code. */
  quit(): Promise<number | null> {
    // The shell exits with 1 if its last command failed, so run one that succeeds.
    this.#program.type('version');
    this.#program.type('quit');
    return this.#program.ended();
  }

  stop(): Promise<void> {
    return this.#program.stop();
  }
}
