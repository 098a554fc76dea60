/** What the door of a machine gives to those that it has invited: for each invitation an installer, and the archives. */
import { mkdirSync, readdirSync, rmSync, statSync, writeFileSync } from 'node:fs';
import type { Server } from 'node:net';
import { join } from 'node:path';
import { type Archives, archivesDirectory, makeArchives } from './archives.ts';
import { frontOf, type Offered } from './front.ts';
import { digestOf, type Invitation, installerOf, lineOf } from './line.ts';

/** Far longer than an invitation holds: it is the installer that says that one is too old. */
const INSTALLER_KEPT_MS = 30 * 24 * 60 * 60 * 1000;
/** After the last invitation that named it. */
const ARCHIVE_KEPT_MS = 2 * 60 * 60 * 1000;

type MakeArchives = (directory: string) => Promise<Archives>;

export class InstallFiles {
  private readonly installers: string;
  private readonly archives: string;
  private readonly make: MakeArchives;
  private making: Promise<Archives> | undefined;

  /** What lies in `directory` holds for the next process too. Tests make archives of their own. */
  constructor(directory: string, make?: MakeArchives) {
    this.installers = join(directory, 'installers');
    const own = join(directory, 'archives');
    this.archives = make === undefined ? archivesDirectory(own) : own;
    this.make = make ?? makeArchives;
  }

  /** The line to paste. The first one packs, for some seconds. Rejects with MISSING_PROGRAM or BAD_ARGUMENT. */
  async line(invitation: Invitation): Promise<string> {
    for (const directory of [this.installers, this.archives])
      mkdirSync(directory, { recursive: true, mode: 0o700 });
    this.making ??= this.make(this.archives).finally(() => {
      this.making = undefined;
    });
    const installer = installerOf(invitation, await this.making);
    const digest = digestOf(installer);
    const line = lineOf(invitation, digest);
    writeFileSync(join(this.installers, digest), installer);
    forgetOld(this.installers, INSTALLER_KEPT_MS);
    forgetOld(this.archives, ARCHIVE_KEPT_MS);
    return line;
  }

  /** The server to listen with instead of `secure`, which gets all connections of TLS from it. */
  inFrontOf(secure: Server, stateOf: Offered['stateOf']): Server {
    return frontOf(secure, {
      installer: (digest) => join(this.installers, digest),
      archive: (digest) => join(this.archives, digest),
      stateOf,
    });
  }
}

function forgetOld(directory: string, keptMs: number): void {
  for (const name of readdirSync(directory)) {
    const path = join(directory, name);
    if (Date.now() - statSync(path).mtimeMs > keptMs) rmSync(path, { recursive: true });
  }
}
