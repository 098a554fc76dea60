/**
 * Encrypts what a task brings along and only its agent may read: it stands in the tree, where everybody reads, and on the
 * disks of agents. The key comes from the system's secret. Grants for files are signed with another key of the same origin.
 *
 * The agent of a joined machine has a secret of its own instead, derived from that: the leader seals again what it sends
 * there, and signs the grants for its files with that machine's key.
 */
import {
  createCipheriv,
  createDecipheriv,
  createHmac,
  hkdfSync,
  timingSafeEqual,
} from 'node:crypto';
import { deflateRawSync, inflateRawSync } from 'node:zlib';
import { machineOf } from '../../../protocol/agents/agent-ids.ts';
import { limits } from '../../../protocol/core/limits.ts';
import type { Grant } from '../../../protocol/tasks/spec/task-files.ts';
import type { Random } from '../../ports/actor.ts';

export interface Brought {
  readonly variables: Readonly<Record<string, string>>;
  readonly files: readonly BroughtFile[];
}
export interface BroughtFile {
  /** Below the sandbox. */
  readonly path: string;
  readonly dataBase64: string;
  readonly executable: boolean;
}

const CIPHER = 'aes-256-gcm';
const KEY_BYTES = 32;
/** One that came twice would betray both texts; random ones do not, for as many tasks as one secret will see. */
const NONCE_BYTES = 12;
const TAG_BYTES = 16;
const SIGNATURE_BYTES = 32;
const PURPOSE = 'mesozoo: what tasks bring along';
const GRANT_PURPOSE = 'mesozoo: grants for files';
const NAME_PURPOSE = 'mesozoo: names of secrets';
const NAME_BYTES = 16;
const MACHINE_PURPOSE = 'mesozoo: the secret of the machine ';
/** Anybody may name a machine in a request. */
const MACHINES_REMEMBERED = 4096;

/** What the agent of a joined machine gets in place of the system's secret; neither that nor another's follows from it. */
export function machineSecretOf(systemSecret: string, machine: string): string {
  return secretOf(`system:${systemSecret}`, machine);
}

function secretOf(digest: string, machine: string): string {
  const key = hkdfSync('sha256', digest, '', MACHINE_PURPOSE + machine, KEY_BYTES);
  return `m_${Buffer.from(key).toString('base64url')}`;
}

export class Seal {
  private readonly secret: string;
  private readonly ofMachines = new Map<string, Seal>();
  private readonly key: Uint8Array;
  private readonly grantKey: Uint8Array;
  /** The elements of an array all bring the same. */
  private last: { readonly sealed: string; readonly brought: Brought | undefined } | undefined;

  /** `secret`: the system's digest, `system:<secret>`, or what `machineSecretOf` has given. */
  constructor(secret: string) {
    this.secret = secret;
    this.key = new Uint8Array(hkdfSync('sha256', secret, '', PURPOSE, KEY_BYTES));
    this.grantKey = new Uint8Array(hkdfSync('sha256', secret, '', GRANT_PURPOSE, KEY_BYTES));
  }

  /** Asked of the system's seal: the one that this agent has. */
  ofAgent(agentId: string): Seal {
    const machine = machineOf(agentId);
    if (machine === undefined) return this;
    if (this.ofMachines.size > MACHINES_REMEMBERED) this.ofMachines.clear();
    const seal = this.ofMachines.get(machine) ?? new Seal(secretOf(this.secret, machine));
    this.ofMachines.set(machine, seal);
    return seal;
  }

  /** The same content for the holder of `other`. What was not sealed with this secret stays as it is. */
  passTo(other: Seal, sealed: string): string {
    const opened = other === this ? undefined : this.decrypt(sealed);
    // Under another key the nonce is new again.
    return opened === undefined ? sealed : other.encrypt(opened.nonce, opened.packed);
  }

  /** 32 hexadecimal digits: the same for the same text, of which they tell nothing without this secret. */
  nameOf(text: string): string {
    const key = new Uint8Array(hkdfSync('sha256', this.secret, '', NAME_PURPOSE, KEY_BYTES));
    return createHmac('sha256', key).update(text).digest().toString('hex', 0, NAME_BYTES);
  }

  /** Its holder can read it, and not change it. */
  sign(grant: Grant): string {
    const text = Buffer.from(JSON.stringify(grant));
    return Buffer.concat([this.signatureOf(text), text]).toString('base64url');
  }

  /** Undefined for what was not signed with this secret. */
  verify(signed: string): Grant | undefined {
    const bytes = Buffer.from(signed, 'base64url');
    const [signature, text] = [bytes.subarray(0, SIGNATURE_BYTES), bytes.subarray(SIGNATURE_BYTES)];
    if (text.length === 0 || !timingSafeEqual(signature, this.signatureOf(text))) return undefined;
    return JSON.parse(text.toString()) as Grant;
  }

  private signatureOf(text: Uint8Array): Uint8Array {
    return createHmac('sha256', this.grantKey).update(text).digest();
  }

  /** In base64. */
  close(brought: Brought, random: Random): string {
    return this.encrypt(random.bytes(NONCE_BYTES), deflateRawSync(JSON.stringify(brought)));
  }

  /** Undefined for what was not sealed with this secret. */
  open(sealed: string): Brought | undefined {
    if (this.last?.sealed !== sealed) this.last = { sealed, brought: this.unpack(sealed) };
    return this.last.brought;
  }

  private unpack(sealed: string): Brought | undefined {
    const packed = this.decrypt(sealed)?.packed;
    if (packed === undefined) return undefined;
    try {
      const maxOutputLength = 4 * limits.submissionBytes;
      return JSON.parse(inflateRawSync(packed, { maxOutputLength }).toString()) as Brought;
    } catch {
      return undefined;
    }
  }

  private encrypt(nonce: Uint8Array, packed: Uint8Array): string {
    const cipher = createCipheriv(CIPHER, this.key, nonce);
    const text = cipher.update(packed);
    return Buffer.concat([nonce, text, cipher.final(), cipher.getAuthTag()]).toString('base64');
  }

  private decrypt(sealed: string): { nonce: Uint8Array; packed: Uint8Array } | undefined {
    const bytes = Buffer.from(sealed, 'base64');
    if (bytes.length < NONCE_BYTES + TAG_BYTES) return undefined;
    const nonce = bytes.subarray(0, NONCE_BYTES);
    const decipher = createDecipheriv(CIPHER, this.key, nonce);
    decipher.setAuthTag(bytes.subarray(-TAG_BYTES));
    try {
      const text = decipher.update(bytes.subarray(NONCE_BYTES, -TAG_BYTES));
      return { nonce, packed: Buffer.concat([text, decipher.final()]) };
    } catch {
      return undefined;
    }
  }
}
