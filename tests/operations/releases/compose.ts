/**
 * The services of docker-compose.yml as processes of an isolated host, with the same commands and
 * account, and with their volumes in `volumes/`. They share one network, so there is one nats-server
 * and one agent. No supervisor runs, so each server must open old data by itself.
 */
const VOLUMES = ['coord-1', 'coord-2', 'coord-3', 'master-1', 'master-2', 'agent-1'];
/** The account `node` of the image. */
const UID = 1000;
const AS_NODE = `setpriv --reuid ${UID} --regid ${UID} --clear-groups`;
const SOURCES = '/run/mesozoo';
const SECRETS = ['COORD', 'MASTER', 'AGENT', 'CLIENT', 'SYSTEM'].map(
  (name) => `MESOZOO_${name}_SECRET=s_${name}_only_for_this_recording`,
);
const EXPORT = `export ${SECRETS.join(' ')} MESOZOO_NATS=nats://127.0.0.1:4222`;

/**
 * Linux divides cpu time among sessions as among containers. In one session, a whole cluster would
 * get the share of one server of another test.
 */
const startContainer = (name: string, variables: string, command: string) =>
  `${variables} setsid unshare --uts sh -c 'hostname ${name}; exec "$@"' sh ${AS_NODE} ${command} \
    &>${name}.log & echo $! >/run/${name}.pid`;

function startServer(name: string, variables: string): string {
  const actor = name.split('-')[0];
  return startContainer(name, variables, `node ${SOURCES}/actors/${actor}/main.ts`);
}

const startCoord = (n: number) =>
  startServer(`coord-${n}`, `MESOZOO_MEMBER=${n} MESOZOO_DATA=$PWD/volumes/coord-${n}`);
const startMaster = (n: number) =>
  startServer(`master-${n}`, `MESOZOO_PORT=5${n}50 MESOZOO_HISTORY=$PWD/volumes/master-${n}`);

export const CREATE_VOLUMES = `install -d -o ${UID} -g ${UID} volumes/{${VOLUMES}}`;

/** Like `docker compose up --detach --wait`. */
export const COMPOSE_UP = `${EXPORT} MESOZOO_ENDED_TASKS_IN_TREE=3
  ${startContainer('nats-1', 'MESOZOO_ANONYMOUS_USER=client', `nats-server -c ${SOURCES}/infra/nats.conf`)}
  ${AS_NODE} node ${SOURCES}/supervisor/install/compose/bootstrap.ts \
    ${[1, 2, 3].map((n) => `${n}=$PWD/volumes/coord-${n}`).join(' ')}
  ${[...[1, 2, 3].map(startCoord), ...[1, 2].map(startMaster)].join('\n')}
  ${startServer('agent-1', 'MESOZOO_NAME=agent-1 MESOZOO_DATA=$PWD/volumes/agent-1 MESOZOO_TASKS_AT_STOP=requeue')}
  until mesozoo agent ls 2>/dev/null | grep -q ' active '; do
    for name in ${VOLUMES.join(' ')}; do
      kill -0 $(</run/$name.pid) || { tail $name.log; exit 1; }
    done
    sleep 1
  done`;

/** Like `docker compose stop`. */
export const COMPOSE_STOP = `for service in agent master coord nats; do
    pids=$(cat /run/$service-*.pid); kill $pids
    while ps -o stat= -p "$(echo $pids)" | grep -qv Z; do sleep 0.2; done
  done`;

/** Like `docker compose run --rm maintenance`. */
export const MAINTENANCE = `${EXPORT}; MESOZOO_COMPOSE_VOLUMES=$PWD/volumes mesozoo`;
