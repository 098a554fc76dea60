/**
 * Stores and serves the files that invited hosts download: one installer for each invitation, and
 * the archives.
 */
import { mkdirSync, readdirSync, rmSync, statSync, writeFileSync } from 'node:fs';
import type { Server } from 'node:net';
import { join } from 'node:path';
import { awaitAbortable, isAbortOf } from '#actors/client/abort.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { type Archives, buildArchives, getArchivesDirectory } from './archives.ts';
import { type Invitation, renderInstaller, renderJoinCommand, sha256Hex } from './join-command.ts';
import { createMultiplexer, type Downloads } from './multiplexer.ts';

/**
 * Much longer than an invitation is valid, because it is the installer that reports an expired one.
 */
const INSTALLER_RETENTION_MS = 30 * 24 * 60 * 60 * 1000;
/** Counted from the last invitation that referred to the archive. */
const ARCHIVE_RETENTION_MS = 2 * 60 * 60 * 1000;

type BuildArchives = (directory: string) => Promise<Archives>;

export class InstallFiles {
  private readonly installers: string;
  private readonly archives: string;
  private readonly build: BuildArchives;
  private pendingArchives: Promise<Archives> | undefined;

  /**
   * The files in `directory` stay valid across restarts. Tests pass `build` to supply their own
   * archives.
   */
  constructor(directory: string, build?: BuildArchives) {
    this.installers = join(directory, 'installers');
    const fallback = join(directory, 'archives');
    this.archives = build === undefined ? getArchivesDirectory(fallback) : fallback;
    this.build = build ?? buildArchives;
  }

  /**
   * Returns the join command. The first call builds the archives. Rejects with MISSING_PROGRAM or
   * BAD_ARGUMENT, and with UNAVAILABLE if `timeout` aborts first: the build then goes on.
   */
  async createJoinCommand(invitation: Invitation, timeout?: AbortSignal): Promise<string> {
    for (const directory of [this.installers, this.archives])
      mkdirSync(directory, { recursive: true, mode: 0o700 });
    const installer = renderInstaller(invitation, await this.waitForArchives(timeout));
    const digest = sha256Hex(installer);
    const command = renderJoinCommand(invitation, digest);
    writeFileSync(join(this.installers, digest), installer);
    removeExpired(this.installers, INSTALLER_RETENTION_MS);
    removeExpired(this.archives, ARCHIVE_RETENTION_MS);
    return command;
  }

  private async waitForArchives(timeout: AbortSignal | undefined): Promise<Archives> {
    try {
      return await awaitAbortable(timeout, (resolve, reject) => {
        this.pendingArchives ??= this.build(this.archives).finally(() => {
          this.pendingArchives = undefined;
        });
        this.pendingArchives.then(resolve, reject);
      });
    } catch (error) {
      if (!isAbortOf(timeout, error)) throw error;
      throw new MesozooError(
        'UNAVAILABLE',
        'the inviting host is still packing the files for the new host: repeat the request',
        { missing: 'package' },
      );
    }
  }

  /** Returns a server that serves the downloads and hands TLS connections to `secure`. */
  multiplex(secure: Server, getInvitationState: Downloads['getInvitationState']): Server {
    return createMultiplexer(secure, {
      installerPath: (digest) => join(this.installers, digest),
      archivePath: (digest) => join(this.archives, digest),
      getInvitationState,
    });
  }
}

function removeExpired(directory: string, retentionMs: number): void {
  for (const name of readdirSync(directory)) {
    const path = join(directory, name);
    if (Date.now() - statSync(path).mtimeMs > retentionMs) rmSync(path, { recursive: true });
  }
}
