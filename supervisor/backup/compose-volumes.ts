/**
 * The volumes of docker-compose.yml, as its `maintenance` service mounts them: a data directory
 * without the supervisor's files, whose entries are mount points. The service runs as root, because
 * the volumes and the backups have different owners.
 */
import { spawnSync } from 'node:child_process';
import {
  chownSync,
  closeSync,
  globSync,
  mkdtempSync,
  openSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, dirname, join } from 'node:path';
import { decodeIdentity } from '#actors/coord/log/identity.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { tryRead } from '#runtime/basics/try-read.ts';
import {
  createClusterRecord,
  DataDirectory,
  listNumbers,
  parseSecretVariables,
} from '../config/data-directory.ts';
import { resolveDataDirectory } from '../config/options.ts';
import { completeReplacements, isEmpty, replaceTogether } from '../config/replacement.ts';
import { explainFileError } from './file-errors.ts';

type Environment = Readonly<Record<string, string | undefined>>;

/** Returns the volumes in the `maintenance` service, unless `--data` names another directory. */
export function resolveClusterData(options: { data?: string }, env: Environment): DataDirectory {
  const path = options.data === undefined && env.MESOZOO_COMPOSE_VOLUMES;
  return path ? new ComposeVolumes(path, env) : resolveDataDirectory(options);
}

export class ComposeVolumes extends DataDirectory {
  override readonly secretsPath = '.env';
  private readonly env: Environment;
  private readonly volumes = globSync(this.resolve('{coord,master}-*'))
    .sort()
    .map((path) => new DataDirectory(path));

  constructor(path: string, env: Environment) {
    super(path);
    this.env = env;
  }

  override loadSecrets() {
    return parseSecretVariables(this.env, this.secretsPath);
  }

  override readProcesses() {
    return { natsUrl: this.env.MESOZOO_NATS, children: [] };
  }

  override readCluster() {
    const ids = new Set(globSync(this.resolve('coord-*/state/identity*')).flatMap(readClusterId));
    if (ids.size > 1)
      throw new MesozooError(
        'WRONG_DATA_DIRECTORY',
        `the coords' volumes belong to different clusters (${[...ids].join(', ')}): remove the foreign volume`,
      );
    const coords = listNumbers(globSync(this.resolve('coord-*')).length);
    // There is no id if no coord has a readable identity file, as in new volumes before a restore.
    return { ...createClusterRecord(coords), clusterId: [...ids][0] ?? '' };
  }

  /** Throws WRONG_DATA_DIRECTORY. */
  assertEmpty(): void {
    const used = this.volumes.find((volume) => !isEmpty(volume));
    if (used === undefined) return;
    throw new MesozooError(
      'WRONG_DATA_DIRECTORY',
      `the volume ${basename(used.path)} is not empty: delete the cluster with "docker compose down --volumes", or use another project name`,
    );
  }

  /**
   * Rejects with WRONG_DATA_DIRECTORY if a container holds the flock of its volume. The servers'
   * own locks are not visible outside their network namespaces.
   */
  async whileStopped<Result>(act: () => Promise<Result>): Promise<Result> {
    const descriptors = this.volumes.map(({ path }) => openSync(path, 'r'));
    try {
      for (const [index, descriptor] of descriptors.entries()) {
        // Node has no flock(2). The lock stays with the descriptor when the command exits.
        if (spawnSync('flock', ['--nonblock', '0'], { stdio: [descriptor] }).status === 0) continue;
        throw new MesozooError(
          'WRONG_DATA_DIRECTORY',
          `a container still runs on the volume ${basename(this.volumes[index]!.path)}: stop it with "docker compose stop"`,
        );
      }
      completeReplacements(this.volumes);
      return await act();
    } catch (error) {
      throw explainFileError('write to the volumes', error);
    } finally {
      for (const descriptor of descriptors) closeSync(descriptor);
    }
  }

  /** Like `replaceEntries`, but within each volume. The supervisor's files are discarded. */
  replaceEntries(write: (staging: DataDirectory) => Promise<void>): Promise<string | undefined> {
    const links = new DataDirectory(mkdtempSync(join(tmpdir(), 'mesozoo-staging-')));
    return replaceTogether(this.volumes, async (stagings) => {
      for (const path of stagings) symlinkSync(path, links.resolve(basename(dirname(path))));
      await write(links);
      for (const path of stagings) inheritOwner(path);
    }).finally(() => rmSync(links.path, { recursive: true }));
  }
}

/** Gives a file or a whole directory to the owner of its parent. */
export function inheritOwner(path: string): void {
  const { uid, gid } = statSync(dirname(path));
  if (statSync(path).uid !== uid) chownSync(path, uid, gid);
  if (statSync(path).isDirectory())
    for (const name of readdirSync(path)) inheritOwner(join(path, name));
}

function readClusterId(identityPath: string): string | [] {
  // Reading this coord's state reports any damage.
  return tryRead(() => decodeIdentity(readFileSync(identityPath)).clusterId) || [];
}
