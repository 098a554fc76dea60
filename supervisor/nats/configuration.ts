/**
 * The configuration of a supervisor's own nats-server, in `nats/` of the data directory: the roles' logins, and the
 * sections that follow the tree. These are kept, since the server must run before the tree can be read.
 */
import { mkdirSync } from 'node:fs';
import { ANONYMOUS } from '../../protocol/auth/logins.ts';
import {
  type KeyLogin,
  type NatsLogin,
  type NatsSettings,
  natsConfigText,
  roleLogins,
  serverSettings,
} from '../../protocol/nats/nats-config.ts';
import { rolePermissions } from '../../protocol/nats/permissions.ts';
import { DEFAULT_CLUSTER } from '../../runtime/nats/cluster-name.ts';
import type { DataDirectory, Secrets } from '../config/data-directory.ts';

/** What one part of the supervisor adds; plain JSON. */
export interface NatsSection {
  readonly logins?: readonly NatsLogin[];
  /** Take the place of the usual ones with the same key. */
  readonly settings?: NatsSettings;
  /** Why nobody gets in without credentials, for people: `another machine has joined`. */
  readonly refusesAnonymous?: string;
  /** For the server that other machines reach, which runs once it has settings. It takes `logins` too, and no role but `client`. */
  readonly outer?: {
    readonly settings?: NatsSettings & { readonly host: string; readonly port: number };
    readonly logins?: readonly KeyLogin[];
  };
}

const SECTIONS = 'nats/sections.json';
const CONFIG = 'nats/nats.conf';
const OUTER_CONFIG = 'nats/outer.conf';

export class NatsConfiguration {
  /** Of the file for nats-server. */
  readonly path: string;
  private readonly data: DataDirectory;
  private readonly secrets: Secrets;
  private sections: Readonly<Record<string, NatsSection>>;
  private written: string | undefined;

  /** Throws WRONG_DATA_DIRECTORY. */
  constructor(data: DataDirectory, secrets = data.secrets()) {
    this.path = data.of(CONFIG);
    this.data = data;
    this.secrets = secrets;
    this.sections = (data.read(SECTIONS) ?? {}) as Record<string, NatsSection>;
  }

  /** Undefined while a connection without credentials is let in. */
  get whyNotAnonymous(): string | undefined {
    return Object.values(this.sections).find((each) => each.refusesAnonymous)?.refusesAnonymous;
  }

  /** The file of the server for other machines, and where that listens; undefined while this machine is alone. */
  get outer(): { readonly path: string; readonly host: string; readonly port: number } | undefined {
    const settings = this.outerSettings();
    return (
      settings && { path: this.data.of(OUTER_CONFIG), host: settings.host, port: settings.port }
    );
  }

  /** Replaces a section. Whether the server has something new to read; throws what the disk does. */
  set(name: string, section: NatsSection): boolean {
    this.sections = { ...this.sections, [name]: section };
    return this.write();
  }

  /** Whether it differs from what was written last. */
  write(): boolean {
    const text = this.text();
    const content = text + JSON.stringify(this.sections);
    if (content === this.written) return false;
    mkdirSync(this.data.of('nats'), { recursive: true, mode: 0o700 });
    this.data.write(SECTIONS, this.sections);
    // Not synced: it is written again at each start.
    this.data.writeText(CONFIG, text, false);
    this.writeOuter();
    this.written = content;
    return true;
  }

  private outerSettings() {
    return Object.values(this.sections).find(({ outer }) => outer?.settings)?.outer?.settings;
  }

  private writeOuter(): void {
    const settings = this.outerSettings();
    if (settings === undefined) return;
    const roles = roleLogins(DEFAULT_CLUSTER, (role) => this.secrets[role]);
    const text = natsConfigText({ ...serverSettings, ...settings }, [
      ...roles.filter(({ user }) => user === 'client'),
      ...Object.values(this.sections).flatMap(({ logins = [], outer }) => [
        ...logins,
        ...(outer?.logins ?? []),
      ]),
    ]);
    this.data.writeText(OUTER_CONFIG, text, false);
  }

  private text(): string {
    const sections = Object.values(this.sections);
    // A login of its own, which can be shut: the server reloads no change of `no_auth_user`.
    const anonymous: NatsLogin = {
      user: ANONYMOUS,
      password: this.secrets.client,
      permissions: rolePermissions('client', DEFAULT_CLUSTER),
      isShut: this.whyNotAnonymous !== undefined,
    };
    return natsConfigText(
      Object.assign(
        { ...serverSettings, no_auth_user: ANONYMOUS },
        ...sections.map(({ settings }) => settings),
      ),
      [
        ...roleLogins(DEFAULT_CLUSTER, (role) => this.secrets[role]),
        anonymous,
        ...sections.flatMap(({ logins = [] }) => logins),
      ],
    );
  }
}
