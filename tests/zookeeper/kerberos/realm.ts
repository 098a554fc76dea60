/**
 * A private Kerberos realm for a test: MIT's KDC on a loopback port, with its data in a temporary
 * directory.
 */
import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { globSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { which } from '#supervisor/core/programs.ts';
import { UNPACKED_ROOT } from '../../prerequisites/debian.ts';
import { reservePort } from '../../support/nats-server.ts';

export const REALM = 'EXAMPLE.COM';

export interface Realm {
  readonly directory: string;
  /** The krb5.conf for the realm's clients and services. */
  readonly configPath: string;
  /** Writes a new keytab for the principals, creating them if needed. Returns its path. */
  keytab(...principals: readonly string[]): string;
  /** Writes a JAAS file with one section that logs in as `principal`. Returns its path. */
  jaas(section: 'Client' | 'Server', principal: string, keytab: string): string;
  stop(): Promise<void>;
}

export async function startRealm(): Promise<Realm> {
  const directory = mkdtempSync(join(tmpdir(), 'mesozoo-kerberos-'));
  const address = `127.0.0.1:${await reservePort()}`;
  const file = (name: string, text: string) => {
    const path = join(directory, name);
    writeFileSync(path, text);
    return path;
  };
  const configPath = file(
    'krb5.conf',
    `[libdefaults]
       default_realm = ${REALM}
       dns_lookup_kdc = false
       dns_lookup_realm = false
       dns_canonicalize_hostname = false
     [realms]
       ${REALM} = {
         kdc = ${address}
       }`,
  );
  const profile = file(
    'kdc.conf',
    `[realms]
       ${REALM} = {
         database_name = ${directory}/principal
         key_stash_file = ${directory}/stash
         kdc_listen = ${address}
         kdc_tcp_listen = ${address}
       }
     [dbmodules]
       db_module_dir = ${globSync(`${UNPACKED_ROOT}/usr/lib/*/krb5/plugins/kdb`)[0] ?? directory}
     [logging]
       default = FILE:${directory}/log`,
  );
  const env = { ...process.env, KRB5_CONFIG: configPath, KRB5_KDC_PROFILE: profile };
  const run = (program: string, args: readonly string[], input = '') => {
    const { status, error, stderr } = spawnSync(which(program) ?? program, args, {
      env,
      input,
      encoding: 'utf8',
    });
    if (status !== 0) throw error ?? new Error(`${program} exited with ${status}: ${stderr}`);
  };
  run('kdb5_util', ['create', '-s', '-r', REALM, '-P', 'of this test']);
  const kdc = spawn(which('krb5kdc') ?? 'krb5kdc', ['-n', '-r', REALM], {
    env,
    stdio: ['ignore', 'ignore', 'pipe'],
  });
  // The KDC writes to stderr once it is listening.
  await Promise.race([
    once(kdc.stderr, 'data'),
    once(kdc, 'exit').then(([code]) => {
      throw new Error(`krb5kdc exited with ${code}`);
    }),
  ]);
  let files = 0;
  return {
    directory,
    configPath,
    keytab(...principals) {
      files += 1;
      const path = join(directory, `${files}.keytab`);
      const lines = principals.flatMap((name) => [
        `addprinc -randkey ${name}`,
        `ktadd -norandkey -k ${path} ${name}`,
      ]);
      run('kadmin.local', ['-r', REALM], `${lines.join('\n')}\n`);
      return path;
    },
    jaas(section, principal, keytab) {
      files += 1;
      return file(
        `${files}.jaas`,
        `${section} {
           com.sun.security.auth.module.Krb5LoginModule required
           useKeyTab=true keyTab="${keytab}" storeKey=true useTicketCache=false
           principal="${principal}";
         };`,
      );
    },
    async stop() {
      const ended = once(kdc, 'exit');
      kdc.kill();
      await ended;
      rmSync(directory, { recursive: true, force: true });
    },
  };
}
