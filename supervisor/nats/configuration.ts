/**
 * Writes the configuration of the supervisor's own nats-server to `nats/` in the data directory. It
 * consists of the roles' logins and of sections derived from the znode tree. The sections are
 * cached on disk, because the server must start before the tree can be read.
 *
 * The inner server listens on loopback for this host's processes. In a cluster of several hosts, a
 * second, outer server accepts the other hosts over TLS.
 */
import { randomUUID } from 'node:crypto';
import { mkdirSync } from 'node:fs';
import { z } from 'zod';
import { ANONYMOUS } from '#protocol/auth/logins.ts';
import {
  formatNatsConfig,
  type KeyLogin,
  type NatsLogin,
  type NatsSettings,
  roleLogins,
  serverSettings,
} from '#protocol/nats/nats-config.ts';
import { rolePermissions } from '#protocol/nats/permissions.ts';
import { DEFAULT_CLUSTER } from '#runtime/nats/cluster-name.ts';
import type { DataDirectory, Secrets } from '../config/data-directory.ts';
import { readReplyPrefixes } from '../config/options.ts';

/** The part of the configuration that one supervisor component owns; plain JSON. */
export interface NatsSection {
  /** Identifies the content of files that the configuration names, so that a change causes a reload. */
  readonly revision?: string;
  readonly logins?: readonly NatsLogin[];
  /** The outer server does not accept these. */
  readonly innerLogins?: readonly NatsLogin[];
  /** These override the default settings with the same key. */
  readonly settings?: NatsSettings;
  /**
   * Disables anonymous access. The value is the reason shown to users: `another host has joined`.
   */
  readonly disablesAnonymous?: string;
  /**
   * The part for the outer server, which serves other hosts and runs once it has settings. It also
   * accepts the top-level `logins`, but no role except `client`.
   */
  readonly outer?: {
    readonly settings?: NatsSettings & { readonly host: string; readonly port: number };
    readonly logins?: readonly (KeyLogin | NatsLogin)[];
  };
}

const setting: z.ZodType = z.lazy(() =>
  z.union([z.string(), z.number(), z.boolean(), z.array(setting), settings]),
);
const settings = z.record(z.string(), setting);
const subjects = z.array(z.string());
const permissions = z.object({ publish: subjects, subscribe: subjects }).catchall(setting);
const logins = z.array(z.object({ permissions }).catchall(setting));
const serverPart = z.object({ settings, logins }).partial().loose();
const section = serverPart.extend({ outer: serverPart.optional(), innerLogins: logins.optional() });
/** Keeps the order of keys, so that an unchanged section causes no reload. */
const sectionsFile = z.record(
  z.string(),
  z.custom<NatsSection>((value) => section.safeParse(value).success),
);

const SECTIONS = 'nats/sections.json';
const CONFIG = 'nats/nats.conf';
const OUTER_CONFIG = 'nats/outer.conf';

interface ServerFile {
  readonly name: string;
  readonly settings: NatsSettings;
  readonly logins: readonly (NatsLogin | KeyLogin)[];
}

export class NatsConfiguration {
  /** The path of the inner server's configuration file. */
  readonly path: string;
  /** A change takes effect at the next write. */
  secrets: Secrets;
  private readonly data: DataDirectory;
  private sections: Readonly<Record<string, NatsSection>>;
  private written: { readonly revision: string; readonly files: ServerFile[] } | undefined;

  /** Throws WRONG_DATA_DIRECTORY. */
  constructor(data: DataDirectory, secrets = data.loadSecrets()) {
    this.path = data.resolve(CONFIG);
    this.data = data;
    this.secrets = secrets;
    const remedy = 'delete it, since it is only a cache';
    this.sections = data.readValid(SECTIONS, sectionsFile, remedy) ?? {};
  }

  /** Undefined while anonymous connections are accepted. */
  get anonymousDisabledReason(): string | undefined {
    return Object.values(this.sections).find((each) => each.disablesAnonymous)?.disablesAnonymous;
  }

  /** The outer server's configuration file and listen address; undefined on a standalone host. */
  get outer(): { readonly path: string; readonly host: string; readonly port: number } | undefined {
    const settings = this.findOuterSettings();
    return (
      settings && {
        path: this.data.resolve(OUTER_CONFIG),
        host: settings.host,
        port: settings.port,
      }
    );
  }

  /** Changes with everything that needs a reload. */
  get revision(): string {
    const { coord, master, agent, client } = this.secrets;
    return JSON.stringify([this.sections, coord, master, agent, client]);
  }

  /** Replaces a section, as of the next write. */
  set(name: string, section: NatsSection): void {
    this.sections = { ...this.sections, [name]: section };
  }

  /** Writes the files if their content has changed. Throws on a disk error. */
  write(): void {
    const { revision } = this;
    if (revision === this.written?.revision) return;
    const files = this.buildFiles();
    mkdirSync(this.data.resolve('nats'), { recursive: true, mode: 0o700 });
    this.data.write(SECTIONS, this.sections);
    for (const file of files) this.writeFile(file);
    this.written = { revision, files };
  }

  /**
   * If the next `write` will revoke logins, writes files in which they are still valid but may not
   * subscribe. Returns the pid files that the servers create when they have read that.
   */
  writeWithoutRevokedSubscriptions(): string[] {
    return this.buildFiles().flatMap(({ name, settings, logins }) => {
      const valid = new Set(logins.map(identifyCredentials));
      const revoked = (this.written?.files.find((file) => file.name === name)?.logins ?? [])
        .filter((login) => !valid.has(identifyCredentials(login)))
        .map((login) => ({ ...login, permissions: { ...login.permissions, subscribe: [] } }));
      if (revoked.length === 0) return [];
      const byName = new Map([...logins, ...revoked].map((login) => [getLoginName(login), login]));
      const pidFile = this.data.resolve(`nats/${randomUUID()}.pid`);
      // The files now differ from every revision, so the next `write` must not be skipped.
      this.written = { ...this.written!, revision: '' };
      this.writeFile({
        name,
        settings: { ...settings, pid_file: pidFile },
        logins: [...byName.values()],
      });
      return pidFile;
    });
  }

  private writeFile({ name, settings, logins }: ServerFile): void {
    // No fsync: the file is rewritten at every start.
    this.data.writeText(name, formatNatsConfig({ ...serverSettings, ...settings }, logins), false);
  }

  private findOuterSettings() {
    return Object.values(this.sections).find(({ outer }) => outer?.settings)?.outer?.settings;
  }

  private buildFiles(): ServerFile[] {
    const sections = Object.values(this.sections);
    const roles = roleLogins(DEFAULT_CLUSTER, (role) => this.secrets[role], readReplyPrefixes());
    // Anonymous clients get a dedicated login that can be disabled, because nats-server cannot
    // reload a change of `no_auth_user`.
    const anonymous: NatsLogin = {
      user: ANONYMOUS,
      // It guards nothing, and a change would disconnect the anonymous clients.
      password: ANONYMOUS,
      permissions: rolePermissions('client', DEFAULT_CLUSTER, readReplyPrefixes()),
      isDisabled: this.anonymousDisabledReason !== undefined,
    };
    const inner = {
      name: CONFIG,
      settings: Object.assign(
        { no_auth_user: ANONYMOUS },
        ...sections.map(({ settings }) => settings),
      ),
      logins: [
        ...roles,
        anonymous,
        ...sections.flatMap(({ logins = [], innerLogins = [] }) => [...logins, ...innerLogins]),
      ],
    };
    const outerSettings = this.findOuterSettings();
    if (outerSettings === undefined) return [inner];
    const outerLogins = [
      ...roles.filter(({ user }) => user === 'client'),
      ...sections.flatMap(({ logins = [], outer }) => [...logins, ...(outer?.logins ?? [])]),
    ];
    return [inner, { name: OUTER_CONFIG, settings: outerSettings, logins: outerLogins }];
  }
}

function getLoginName(login: NatsLogin | KeyLogin): string {
  return 'nkey' in login ? login.nkey : login.user;
}

function identifyCredentials(login: NatsLogin | KeyLogin): string {
  return 'nkey' in login ? login.nkey : `${login.user} ${login.password}`;
}
