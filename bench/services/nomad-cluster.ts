/** Configures and starts one Nomad server, three clients and Traefik, all on loopback. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { reservePort } from '#tests/support/nats-server.ts';
import { TASK_PORTS, waitFor } from './contender.ts';
import type { Processes } from './nomad-processes.ts';

export const CLIENTS = TASK_PORTS.length;
const LOOPBACK = '127.0.0.1';

/** Returns the URL of the server's API once it leads. The clients register later. */
export async function startNomadAgents(processes: Processes, programPath: string): Promise<string> {
  const program = processes.addProgram(programPath);
  const startAgent = async (name: string, settings: string) => {
    const [http, rpc, serf] = [await reservePort(), await reservePort(), await reservePort()];
    const path = join(processes.directory, `${name}.hcl`);
    const common = `
      name = "${name}"
      data_dir = "${join(processes.directory, name)}"
      disable_update_check = true
      bind_addr = "${LOOPBACK}"
      advertise { http = "${LOOPBACK}", rpc = "${LOOPBACK}", serf = "${LOOPBACK}" }
      ports { http = ${http}, rpc = ${rpc}, serf = ${serf} }
      consul { auto_advertise = false, server_auto_join = false, client_auto_join = false }
    `;
    writeFileSync(path, common + settings);
    processes.start(name, [program, 'agent', '-config', path]);
    return { url: `http://${LOOPBACK}:${http}`, rpc };
  };
  const server = await startAgent(
    'server',
    `server {
      enabled = true
      bootstrap_expect = 1
      # A silent client is down after about 10 s, like an agent of mesozoo.
      min_heartbeat_ttl = "1s"
      heartbeat_grace = "8.5s"
      default_scheduler_config { scheduler_algorithm = "spread" }
    }`,
  );
  // A client that finds no leader waits for many seconds before it tries again.
  await waitFor("Nomad's server", async () => (await fetch(`${server.url}/v1/nodes`)).ok);
  for (const [index, [firstPort, lastPort]] of TASK_PORTS.entries())
    await startAgent(
      `client-${index + 1}`,
      `client {
        enabled = true
        servers = ["${LOOPBACK}:${server.rpc}"]
        network_interface = "lo"
        preferred_address_family = "ipv4"
        cpu_total_compute = 2000
        min_dynamic_port = ${firstPort}
        max_dynamic_port = ${lastPort}
        options {
          "driver.allowlist" = "raw_exec"
          "fingerprint.denylist" = "env_aws,env_gce,env_azure,env_digitalocean,consul,vault"
        }
      }
      plugin "raw_exec" { config { enabled = true } }`,
    );
  return server.url;
}

/** Returns the URL of Traefik's entry point. */
export async function startTraefik(
  processes: Processes,
  programPath: string,
  nomadUrl: string,
): Promise<string> {
  const address = `${LOOPBACK}:${await reservePort()}`;
  processes.start('traefik', [
    processes.addProgram(programPath),
    '--global.checkNewVersion=false',
    `--entryPoints.web.address=${address}`,
    `--providers.nomad.endpoint.address=${nomadUrl}`,
    '--providers.nomad.watch=true',
    // Each reload probes all instances. Together, the throttles stay well below shutdown_delay.
    '--providers.nomad.throttleDuration=250ms',
    '--providers.providersThrottleDuration=100ms',
  ]);
  return `http://${address}`;
}
