/** Tiny images that declare and do what published ones do. Each has the tags 1 and 2. */
import type { ImageHost } from '../host.ts';

/** Serves a directory, in which it logs each start and each stop signal. */
const SERVE = `#!/bin/sh -e
for signal in TERM INT QUIT; do trap "echo stopped by $signal >>$2/log; exit" $signal; done
echo "started $VERSION as $(id -u)" >>$2/log
httpd -f -p $1 -h $2 &
wait`;

/** Like that of PostgreSQL: it needs a password, prepares its directory as root, and drops root. */
const DATABASE_ENTRYPOINT = `#!/bin/sh -e
[ "$PASSWORD" ] || PASSWORD=$(cat "$PASSWORD_FILE")
echo "$PASSWORD" >/var/lib/db/password
echo "$@" >/var/lib/db/arguments
chown -R db /var/lib/db
exec su db -c 'exec serve 5432 /var/lib/db'`;

/** Like nginx, it resolves its backend once, at its start. */
const PROXY = `#!/bin/sh -e
address=$(nslookup -type=a "$BACKEND." | sed -n 's/^Address: \\([0-9.]*\\)$/\\1/p')
echo "P:/:http://\${address:?}:3000/" >/etc/httpd.conf
exec serve 80 /tmp`;

const common = {
  'bin/serve': SERVE,
  'etc/passwd':
    'root:x:0:0::/root:/bin/sh\ndb:x:70:70::/:/bin/sh\napp:x:1000:1000::/home/app:/bin/sh\n',
  'etc/group': 'root:x:0:\ndb:x:70:\napp:x:1000:\n',
  'bin/database': DATABASE_ENTRYPOINT,
  'bin/proxy': PROXY,
  'app/modules/library': 'from the image\n',
};

const instructions = {
  database: ['ENTRYPOINT ["database"]', 'CMD ["default"]', 'VOLUME /var/lib/db', 'EXPOSE 5432'],
  app: [
    'USER app',
    'WORKDIR /app',
    'CMD ["serve", "3000", "/srv"]',
    'HEALTHCHECK --interval=3s CMD wget -q --spider 127.0.0.1:3000/log',
  ],
  proxy: ['CMD ["proxy"]'],
};

/** The database is only in a registry with a password, and the others are only local. */
export async function buildImages(host: ImageHost): Promise<void> {
  const registry = await host.startRegistry({ user: 'ann', password: 'secret' });
  await host.docker('login', '--username=ann', '--password=secret', registry);
  const prepare = 'mkdir -p srv var/lib/db; chown 1000:1000 srv; chmod 750 srv';
  for (const version of [1, 2]) {
    for (const [name, lines] of Object.entries(instructions)) {
      const tag = `${name === 'database' ? `${registry}/` : ''}${name}:${version}`;
      await host.build(tag, [...lines, `ENV VERSION=${version}`], common, prepare);
      if (name === 'database') await host.shell(`docker push --quiet ${tag}; docker rmi ${tag}`);
    }
  }
}
