/**
 * What is written down of a container, beside the attempt's runs and out of its reach. Each note is whole or not there.
 *
 * By the agent: `made`, before the relay or bubblewrap is launched, and `end`, before the engine forgets it. By relay.pl:
 * `started`, or `refused` with the engine's answer; and `interrupted`: an engine went away, and may have ended it.
 */
import { existsSync, mkdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import type { ContainerIdentity } from '../../../../actors/ports/containers.ts';
import type { ProcessEnd } from '../../../../actors/ports/processes.ts';
import { makePassable } from '../../host/passable.ts';
import { messageIn } from './engine.ts';

export interface Made {
  readonly identity: ContainerIdentity;
  /** The engine's small first process stands before the command. */
  readonly hasInit?: boolean;
  /** The directory of its pins (pins.ts). */
  readonly pins?: string | undefined;
  readonly memBytes?: number | undefined;
}

interface Contents {
  made: Made;
  /** Of its first process, 0 where that has ended already; the address is empty where it has none of its own. */
  started: { readonly pid: number; readonly address: string };
  end: ProcessEnd;
}

export class Notes {
  readonly directory: string;

  constructor(sandboxDirectory: string) {
    this.directory = join(sandboxDirectory, 'container');
  }

  has(name: keyof Contents | 'interrupted' | 'refused'): boolean {
    return existsSync(join(this.directory, name));
  }

  /** Undefined also for one that a full disk or a loss of power has left empty. */
  read<Name extends keyof Contents>(name: Name): Contents[Name] | undefined {
    try {
      return this.has(name) ? JSON.parse(this.textOf(name)) : undefined;
    } catch {
      return undefined;
    }
  }

  /** Undefined for a plain process. */
  identity(): ContainerIdentity | undefined {
    const identity = this.read('made')?.identity;
    if (identity === undefined) return undefined;
    const address = this.read('started')?.address;
    return address ? { ...identity, address } : identity;
  }

  refusal(): string | undefined {
    return this.has('refused')
      ? `the container could not be started: ${messageIn(this.textOf('refused'))}`
      : undefined;
  }

  /** Throws what the file system throws. */
  write<Name extends keyof Contents>(name: Name, content: Contents[Name]): void {
    const path = join(this.directory, name);
    makePassable(dirname(this.directory));
    mkdirSync(this.directory, { recursive: true, mode: 0o700 });
    writeFileSync(`${path}.new`, JSON.stringify(content));
    renameSync(`${path}.new`, path);
  }

  private textOf(name: string): string {
    return readFileSync(join(this.directory, name), 'utf8');
  }
}
