/** The real package managers, each with a local repository. As root, they run as `nobody`. */
import { execFileSync } from 'node:child_process';
import { chmodSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { which } from '../core/programs.ts';
import { type PackageManager, unpackPackage } from './distribution-package.ts';

const AS_NOBODY =
  process.getuid?.() === 0 ? 'setpriv --reuid 65534 --regid 65534 --clear-groups' : '';
let directory: string;

beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'mesozoo-packages-'));
});
afterEach(() => {
  vi.unstubAllEnvs();
  rmSync(directory, { recursive: true });
});

/** `build` packs the directory `tree` into `repository`; `options` point the manager at that. */
const repositories = {
  // The system has no package lists.
  'apt-get': {
    build: `mkdir -p tree/DEBIAN lists/partial none
      printf 'Package: nats-server\\nVersion: 2.10.7\\nArchitecture: all\\nMaintainer: m\\nDescription: d\\n' >tree/DEBIAN/control
      dpkg-deb --root-owner-group -b tree repository/n.deb
      sum=$(sha256sum <repository/n.deb)
      { cat tree/DEBIAN/control; printf 'Filename: n.deb\\nSize: %s\\nSHA256: %s\\n' "$(wc -c <repository/n.deb)" "\${sum%% *}"; } >repository/Packages
      echo "deb [trusted=yes] copy:$PWD/repository ./" >sources.list`,
    options:
      '-o Dir::State::lists=@/lists -o Dir::Etc::sourcelist=@/sources.list -o Dir::Etc::sourceparts=@/none',
  },
  dnf: {
    build: `printf 'Name: nats-server\\nVersion: 2.10.7\\nRelease: 1\\nSummary: s\\nLicense: l\\nBuildArch: noarch\\n%%description\\nd\\n%%install\\ncp -r %s/tree/usr %%{buildroot}\\n%%files\\n/usr/bin/nats-server\\n' "$PWD" >n.spec
      HOME=$PWD rpmbuild -bb --define "_rpmdir $PWD/repository" n.spec
      createrepo_c repository
      printf '[main]\\nreposdir=\\ncachedir=%s/work/cache\\n[local]\\nbaseurl=file://%s/repository\\n' "$PWD" "$PWD" >dnf.conf`,
    options: '--config @/dnf.conf --releasever 1',
  },
  pacman: {
    build: `printf 'pkgname = nats-server\\npkgver = 2.10.7-1\\narch = any\\n' >tree/.PKGINFO
      bsdtar --zstd -cf repository/nats-server-2.10.7-1-any.pkg.tar.zst -C tree .PKGINFO usr
      repo-add repository/extra.db.tar.gz repository/*.zst
      mkdir -p database/sync database/local && echo 9 >database/local/ALPM_DB_VERSION
      cp repository/extra.db.tar.gz database/sync/extra.db
      printf '[options]\\nSigLevel = Never\\n[extra]\\nServer = file://%s/repository\\n' "$PWD" >pacman.conf`,
    options: '--config @/pacman.conf --dbpath @/database',
  },
} satisfies Partial<Record<PackageManager, object>>;
const managers = Object.keys(repositories) as (keyof typeof repositories)[];

const shell = (script: string) =>
  execFileSync('sh', ['-ec', `umask 022; ${script}`], { cwd: directory, stdio: 'pipe' });

/** Returns the empty directory to unpack into. */
function prepare(manager: (typeof managers)[number]): string {
  const { build, options } = repositories[manager];
  shell(`mkdir -p tree/usr/bin repository; echo server >tree/usr/bin/nats-server; ${build}`);
  const [bin, work] = [join(directory, 'bin'), join(directory, 'work')];
  for (const path of [bin, work]) mkdirSync(path);
  for (const path of [directory, work]) chmodSync(path, 0o777);
  const command = `umask 0; exec ${AS_NOBODY} ${which(manager)} ${options.replaceAll('@', directory)} "$@"`;
  // The script under test runs as root, so its directories would be closed to the manager.
  const open = 'chmod -R a+rwX . 2>/dev/null';
  writeFileSync(join(bin, manager), `#!/bin/sh\n${open}\n${command}\n`, { mode: 0o755 });
  vi.stubEnv('PATH', `${bin}:${process.env.PATH}`);
  return work;
}

test.each(managers)(
  '%s unpacks the package without root',
  async (manager) => {
    const program = await unpackPackage(manager, prepare(manager));
    expect(readFileSync(program, 'utf8')).toBe('server\n');
  },
  60_000,
);

test.each(managers)(
  '%s refuses a package that does not match the repository’s checksum',
  async (manager) => {
    const work = prepare(manager);
    shell('for file in $(find repository -name "n*.*" -type f); do echo >>"$file"; done');
    await expect(unpackPackage(manager, work)).rejects.toThrow(/size|sum|digest|mirror/i);
  },
  60_000,
);
