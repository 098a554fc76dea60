/**
 * Encrypts (seals) the payload of a task, its environment and files, so that only agents can read
 * it: the payload is stored in world-readable znodes and on agents' disks. The key is derived from
 * the system secret, as is a second key that signs file grants.
 *
 * The agent of a joined host has only a derived per-host secret. The leader re-encrypts the
 * payloads that it sends there, and signs the grants for that host's files with the host's key.
 *
 * A rotation adds a generation of the secret. New data use the `current` one, signatures are valid
 * under the `accepted` ones, and stored payloads can be opened with all `known` ones.
 */

import {
  createCipheriv,
  createDecipheriv,
  createHmac,
  createSecretKey,
  hkdfSync,
  type KeyObject,
  timingSafeEqual,
} from 'node:crypto';
import { deflateRawSync, inflateRawSync } from 'node:zlib';
import { parseJoinedHost } from '#protocol/agents/agent-ids.ts';
import { readKeyring, type SecretSource } from '#protocol/auth/keyring.ts';
import { limits } from '#protocol/core/limits.ts';
import type { ContainerUser } from '#protocol/services/spec/container-user.ts';
import type { NetworkAttachment } from '#protocol/services/spec/networks.ts';
import type { Grant } from '#protocol/tasks/spec/task-files.ts';
import type { Random } from '../../ports/actor.ts';

export interface TaskPayload {
  readonly variables: Readonly<Record<string, string>>;
  readonly files: readonly PayloadFile[];
  /** Set for a service's task on private networks. */
  readonly attachment?: NetworkAttachment | undefined;
  /** Set if a service's image runs as it declares. It is here, because only a master can seal it. */
  readonly containerUser?: ContainerUser | undefined;
  /** Set if the agent is to fill in the references `${{ … }}` of a service's task. */
  readonly references?: {
    readonly index: number;
    /** The paths of the files that contain references. */
    readonly templates: readonly string[];
    /** The names of $PORT0, $PORT1, … */
    readonly portNames: readonly string[];
    /** The values of configuration keys. */
    readonly config: Readonly<Record<string, string>>;
    /** The `listen` ports of services, by `db` or `db.sql`. */
    readonly links: Readonly<Record<string, number>>;
  };
}
export interface PayloadFile {
  /** Relative to the sandbox. */
  readonly path: string;
  readonly dataBase64: string;
  readonly executable: boolean;
}

const CIPHER = 'aes-256-gcm';
const KEY_BYTES = 32;
/**
 * Nonces are random. A repeat would expose both plaintexts, but is negligible for the number of
 * tasks per secret.
 */
const NONCE_BYTES = 12;
const TAG_BYTES = 16;
const SIGNATURE_BYTES = 32;
const PURPOSE = 'mesozoo: task payloads';
const GRANT_PURPOSE = 'mesozoo: grants for files';
const ATTEMPT_PURPOSE = 'mesozoo: requests of attempts';
const NAME_PURPOSE = 'mesozoo: names of secrets';
const NONCE_PURPOSE = 'mesozoo: nonces of texts';
const NAME_BYTES = 16;
const HOST_PURPOSE = 'mesozoo: the secret of the host ';
/** Bounds the cache, because any request can name a host. */
const HOST_SEALS_MAX = 4096;

/** Derives the secret of a joined host. It reveals neither the system secret nor another host's. */
export function deriveHostSecret(systemSecret: string, host: string): string {
  return deriveSecret(`system:${systemSecret}`, host);
}

function deriveSecret(digest: string, host: string): string {
  const key = hkdfSync('sha256', digest, '', HOST_PURPOSE + host, KEY_BYTES);
  return `m_${Buffer.from(key).toString('base64url')}`;
}

/** Returns the length of the result of `Seal.sealText`. */
export function measureSealedText(text: string): number {
  return 4 * Math.ceil((NONCE_BYTES + Buffer.byteLength(text) + TAG_BYTES) / 3);
}

export class Seal {
  private readonly source: SecretSource;
  private readonly host: string | undefined;
  private readonly hostSeals = new Map<string, Seal>();
  /** By purpose and generation of the secret. Node would import plain bytes again for each use. */
  private readonly keys = new Map<string, KeyObject>();
  /** The last compression, because all tasks of a job have the same environment. */
  private packed: { readonly text: string; readonly bytes: Uint8Array } | undefined;
  /** Caches the last result, because all elements of an array have the same payload. */
  private last: { readonly sealed: string; readonly payload: TaskPayload | undefined } | undefined;

  /**
   * `source` is the system's digest (`system:<secret>`), or a result of `deriveHostSecret`. With
   * `host`, the seal uses the secret that is derived for that host.
   */
  constructor(source: SecretSource, host?: string) {
    this.source = source;
    this.host = host;
  }

  /** Returns the seal that the given agent holds. Call it on the system's seal. */
  forAgent(agentId: string): Seal {
    const host = parseJoinedHost(agentId);
    if (host === undefined) return this;
    if (this.hostSeals.size > HOST_SEALS_MAX) this.hostSeals.clear();
    return this.hostSeals.getOrInsertComputed(host, () => new Seal(this.source, host));
  }

  /**
   * Re-encrypts for the holder of `other`. Input that was not sealed with this secret is returned
   * unchanged.
   */
  reseal(other: Seal, sealed: string): string {
    const opened = other === this ? undefined : this.decrypt(sealed);
    // Reusing the nonce is safe under a different key.
    return opened === undefined ? sealed : other.encrypt(opened.nonce, opened.packed);
  }

  /**
   * Returns a keyed hash of 32 hexadecimal digits, which reveals nothing about `text` without this
   * secret. A rotation does not change it, because stored names are compared with new ones.
   */
  deriveName(text: string): string {
    const key = this.getKey(NAME_PURPOSE, readKeyring(this.source).known[0]);
    return createHmac('sha256', key).update(text).digest().toString('hex', 0, NAME_BYTES);
  }

  /** Signs a grant. The holder can read it but not modify it. */
  sign(grant: Grant): string {
    const text = Buffer.from(JSON.stringify(grant));
    return Buffer.concat([this.computeSignature(text), text]).toString('base64url');
  }

  /** Returns undefined if the grant was not signed with an accepted generation of this secret. */
  verify(signed: string): Grant | undefined {
    const bytes = Buffer.from(signed, 'base64url');
    const [signature, text] = [bytes.subarray(0, SIGNATURE_BYTES), bytes.subarray(SIGNATURE_BYTES)];
    const isSigner = (secret: string) =>
      timingSafeEqual(signature, this.computeSignature(text, secret));
    if (text.length === 0 || !readKeyring(this.source).accepted.some(isSigner)) return undefined;
    return JSON.parse(text.toString()) as Grant;
  }

  /** Returns the signature with which an agent tells the leader that it speaks for the attempt. */
  signAttempt(attemptId: string, secret?: string): string {
    const key = this.getKey(ATTEMPT_PURPOSE, secret);
    return createHmac('sha256', key).update(attemptId).digest('hex');
  }

  verifyAttempt(attemptId: string, signature: string): boolean {
    const given = Buffer.from(signature, 'hex');
    const isSigner = (secret: string) =>
      timingSafeEqual(given, Buffer.from(this.signAttempt(attemptId, secret), 'hex'));
    return given.length === SIGNATURE_BYTES && readKeyring(this.source).accepted.some(isSigner);
  }

  private computeSignature(text: Uint8Array, secret?: string): Uint8Array {
    return createHmac('sha256', this.getKey(GRANT_PURPOSE, secret)).update(text).digest();
  }

  private getKey(purpose: string, secret = readKeyring(this.source).current): KeyObject {
    const cached = this.keys.get(purpose + secret);
    if (cached !== undefined) return cached;
    const material = this.host === undefined ? secret : deriveSecret(secret, this.host);
    const key = createSecretKey(Buffer.from(hkdfSync('sha256', material, '', purpose, KEY_BYTES)));
    this.keys.set(purpose + secret, key);
    return key;
  }

  /** Compresses and encrypts a payload. Returns base64. */
  seal(payload: TaskPayload, random: Random): string {
    const text = JSON.stringify(payload);
    if (this.packed?.text !== text) this.packed = { text, bytes: deflateRawSync(text) };
    return this.encrypt(random.bytes(NONCE_BYTES), this.packed.bytes);
  }

  /** Returns undefined if the payload was not sealed with this secret. */
  unseal(sealed: string): TaskPayload | undefined {
    if (this.last?.sealed !== sealed) this.last = { sealed, payload: this.unpack(sealed) };
    return this.last.payload;
  }

  /**
   * Encrypts without compressing, and returns base64. The nonce is a keyed hash of the text, so only
   * equal texts share one, and those have equal results.
   */
  sealText(text: string): string {
    const nonce = createHmac('sha256', this.getKey(NONCE_PURPOSE)).update(text).digest();
    return this.encrypt(nonce.subarray(0, NONCE_BYTES), Buffer.from(text));
  }

  /** Returns undefined if the text was not sealed with this secret. */
  unsealText(sealed: string): string | undefined {
    const opened = this.decrypt(sealed);
    return opened && Buffer.from(opened.packed).toString();
  }

  /** Encrypts without compressing. */
  sealBytes(bytes: Uint8Array, random: Random): Uint8Array {
    return this.encryptBytes(random.bytes(NONCE_BYTES), bytes);
  }

  /** Returns undefined if the bytes were not sealed with this secret, or have changed since. */
  unsealBytes(sealed: Uint8Array): Uint8Array | undefined {
    return this.decryptBytes(sealed)?.packed;
  }

  private unpack(sealed: string): TaskPayload | undefined {
    const packed = this.decrypt(sealed)?.packed;
    if (packed === undefined) return undefined;
    try {
      const maxOutputLength = 4 * limits.submissionBytes;
      return JSON.parse(inflateRawSync(packed, { maxOutputLength }).toString()) as TaskPayload;
    } catch {
      return undefined;
    }
  }

  private encrypt(nonce: Uint8Array, packed: Uint8Array): string {
    return this.encryptBytes(nonce, packed).toString('base64');
  }

  private encryptBytes(nonce: Uint8Array, packed: Uint8Array): Buffer {
    const cipher = createCipheriv(CIPHER, this.getKey(PURPOSE), nonce);
    const text = cipher.update(packed);
    return Buffer.concat([nonce, text, cipher.final(), cipher.getAuthTag()]);
  }

  private decrypt(sealed: string): { nonce: Uint8Array; packed: Uint8Array } | undefined {
    return this.decryptBytes(Buffer.from(sealed, 'base64'));
  }

  private decryptBytes(bytes: Uint8Array): { nonce: Uint8Array; packed: Uint8Array } | undefined {
    if (bytes.length < NONCE_BYTES + TAG_BYTES) return undefined;
    const nonce = bytes.subarray(0, NONCE_BYTES);
    for (const secret of readKeyring(this.source).known.toReversed()) {
      const decipher = createDecipheriv(CIPHER, this.getKey(PURPOSE, secret), nonce);
      decipher.setAuthTag(bytes.subarray(-TAG_BYTES));
      try {
        const text = decipher.update(bytes.subarray(NONCE_BYTES, -TAG_BYTES));
        return { nonce, packed: Buffer.concat([text, decipher.final()]) };
      } catch {
        // An older generation may have sealed it.
      }
    }
    return undefined;
  }
}
