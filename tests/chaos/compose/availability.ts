/** Checks whether this host can run the container tests. In CI they must not be skipped. */
import { spawnSync } from 'node:child_process';
import { fileURLToPath } from 'node:url';

const images = fileURLToPath(new URL('../../../infra/images.sh', import.meta.url));

/**
 * Builds missing images, which takes up to a minute. Returns the reason if containers are
 * unavailable; in CI it throws instead.
 */
export function ensureContainers(): { readonly missing?: string } {
  const missing = findMissingRequirement();
  if (missing === undefined) return {};
  if (process.env.CI) throw new Error(`CI is set, so the container tests must run: ${missing}`);
  return { missing };
}

function findMissingRequirement(): string | undefined {
  if (process.platform !== 'linux') return 'the faults need Linux network namespaces';
  // Firewall rules are set in the containers' namespaces, from the host.
  if (process.getuid?.() !== 0) return 'not root';
  const build = spawnSync(images, { encoding: 'utf8', stdio: ['ignore', 'inherit', 'pipe'] });
  if (build.error !== undefined) return `${images}: ${build.error.message}`;
  if (build.status === 0) return undefined;
  return build.stderr.trim().split('\n').at(-1) ?? `${images} exited with ${build.status}`;
}
