/** Three NATS nodes on loopback, and mesozoo on top of them. Both programs come from the PATH. */
import { execFile, spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';

const PORT_OFFSET = Number(process.env.PORT_OFFSET ?? 100);
const NODE_INDICES = [0, 1, 2];
const BASE_PORTS = { client: 4222, route: 6222, monitor: 8222 };

const getAddress = (kind, index) => `127.0.0.1:${BASE_PORTS[kind] + PORT_OFFSET + index}`;
// nats-server parses a variable's value, so a password must not start like a number.
const createPassword = () => `p${randomBytes(16).toString('hex')}`;

export class Cluster {
  #directory;
  #nodes = [];
  #passwords = { jobs: createPassword(), shop: createPassword(), route: createPassword() };

  constructor(directory) {
    this.#directory = directory;
  }

  /** Returns the addresses of all nodes, with the login of `jobs` or `shop`. */
  getUrl(user) {
    const addresses = NODE_INDICES.map((index) => getAddress('client', index));
    return `nats://${user}:${this.#passwords[user]}@${addresses.join(',')}`;
  }

  async start() {
    for (const index of NODE_INDICES) await this.#startNode(index);
    const options = ['--detach', '--no-example', '--no-link', `--port-offset=${PORT_OFFSET}`];
    await this.#runMesozoo('up', '--nats', this.getUrl('jobs'), ...options);
  }

  async stop() {
    try {
      await this.#runMesozoo('down');
    } finally {
      for (const node of this.#nodes) node.kill('SIGKILL');
    }
  }

  async killLeadingMaster() {
    const { masters } = JSON.parse(await this.#runMesozoo('status', '--json'));
    const leader = masters.find(({ isLeader }) => isLeader);
    const { children } = JSON.parse(readFileSync(join(this.#directory, '.mesozoo/processes.json')));
    process.kill(children.find(({ name }) => leader.id.startsWith(name)).pid, 'SIGKILL');
  }

  /** Kills the node to which the application is connected. It stays down. */
  async killApplicationNode() {
    const countClients = async (index) => {
      const response = await fetch(`http://${getAddress('monitor', index)}/connz?acc=SHOP`);
      return (await response.json()).num_connections;
    };
    const counts = await Promise.all(NODE_INDICES.map(countClients));
    this.#nodes[counts.indexOf(Math.max(...counts))].kill('SIGKILL');
  }

  async #startNode(index) {
    const { jobs, shop, route } = this.#passwords;
    const routes = NODE_INDICES.map((peer) => `nats://route:${route}@${getAddress('route', peer)}`);
    const file = join(this.#directory, `nats-${index}.conf`);
    writeFileSync(
      file,
      `${readFileSync(join(import.meta.dirname, '../nats.conf'))}
      listen: "${getAddress('client', index)}"
      http: "${getAddress('monitor', index)}"
      cluster: {
        name: orders
        listen: "${getAddress('route', index)}"
        authorization: { user: route, password: ${route} }
        routes: ${JSON.stringify(routes)}
      }`,
    );
    const env = { ...process.env, JOBS_PASSWORD: jobs, SHOP_PASSWORD: shop };
    const node = spawn('nats-server', ['-c', file], { env });
    this.#nodes.push(node);
    let log = '';
    await new Promise((resolve, reject) => {
      once(node, 'close').then(() => reject(new Error(`nats-server has exited:\n${log}`)), reject);
      node.stderr.on('data', (text) => {
        log += text;
        if (log.includes('Listening for route connections')) resolve();
      });
    });
  }

  async #runMesozoo(...args) {
    const env = { ...process.env, MESOZOO_NATS: this.getUrl('jobs') };
    return (await promisify(execFile)('mesozoo', args, { cwd: this.#directory, env })).stdout;
  }
}
