/**
 * Checkpoints the state of a container in small files beside the attempt's run directories, where
 * the task cannot reach them. Each file is written atomically.
 *
 * The agent writes `created` before it launches the relay or bubblewrap, and `end` before it
 * removes the container. relay.pl writes `started`, or `refused` with the engine's response,
 * `interrupted` if the engine went down and may have stopped the container, and `gap` if output may
 * have been lost meanwhile.
 */
import { existsSync, mkdirSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import type { ContainerIdentity } from '#actors/ports/containers.ts';
import type { ProcessEnd } from '#actors/ports/processes.ts';
import {
  anyNumber,
  anyText,
  type Check,
  integer,
  list,
  oneOf,
  optional,
  parseChecked,
  record,
  union,
} from '#protocol/core/checks.ts';
import { replaceFileSync } from '#runtime/storage/blocking-files.ts';
import { makeTraversable } from '#runtime/storage/traversable.ts';
import { GPU_REMEDY } from '../launch/gpus.ts';
import type { CreatedContainer } from '../launch/prepared.ts';
import { objectId, parseErrorMessage } from './engine.ts';

interface Contents {
  created: CreatedContainer;
  /**
   * `pid` is the container's first process, or 0 if that has already exited. `address` is empty if
   * the container has no IP address of its own.
   */
  started: { readonly pid: number; readonly address: string };
  end: ProcessEnd;
}

const checks: Record<keyof Contents, Check<unknown>> = {
  created: record({
    identity: record({
      kind: oneOf(['image', 'sandbox']),
      sandbox: anyText,
      id: optional(objectId),
      network: anyText,
      warning: optional(anyText),
      published: optional(list(record({}))),
    }),
    memBytes: optional(anyNumber),
    stopSignal: optional(anyText),
    kept: optional(record({ key: anyText, startedAt: optional(anyText) })),
  }),
  started: record({ pid: integer(), address: anyText }),
  end: union('kind', {
    exited: { exitCode: anyNumber },
    signalled: { signal: anyText },
    vanished: {},
  }),
};

export class ContainerCheckpoint {
  readonly directory: string;

  constructor(sandboxDirectory: string) {
    this.directory = join(sandboxDirectory, 'container');
  }

  has(name: keyof Contents | 'interrupted' | 'refused' | 'gap'): boolean {
    return existsSync(join(this.directory, name));
  }

  /** Also returns undefined for a damaged file, as after a full disk or a power loss. */
  read<Name extends keyof Contents>(name: Name): Contents[Name] | undefined {
    try {
      if (!this.has(name)) return undefined;
      return parseChecked(this.readText(name), checks[name] as Check<Contents[Name]>);
    } catch {
      return undefined;
    }
  }

  /** Returns undefined for a command without a container. */
  identity(): ContainerIdentity | undefined {
    const identity = this.read('created')?.identity;
    if (identity === undefined) return undefined;
    const address = this.read('started')?.address;
    return address ? { ...identity, address } : identity;
  }

  readStartError(): string | undefined {
    if (!this.has('refused')) return undefined;
    const message = `the container could not be started: ${parseErrorMessage(this.readText('refused'))}`;
    return this.read('created')?.hasGpus ? `${message}; ${GPU_REMEDY}` : message;
  }

  /** Throws file system errors. */
  write<Name extends keyof Contents>(name: Name, content: Contents[Name]): void {
    makeTraversable(dirname(this.directory));
    mkdirSync(this.directory, { recursive: true, mode: 0o700 });
    replaceFileSync(join(this.directory, name), JSON.stringify(content));
  }

  private readText(name: string): string {
    return readFileSync(join(this.directory, name), 'utf8');
  }
}
