import { LATEST_CLUSTER_VERSION } from '#protocol/core/cluster-version.ts';
import { RecordCipher } from '../shared/auth/record-cipher.ts';
import { Seal } from '../shared/auth/seal.ts';

/** Returns the cipher of a cluster whose upgrade is finalized. */
export function createCipher(digest = 'system:secret'): RecordCipher {
  const cipher = new RecordCipher(new Seal(digest));
  cipher.setClusterVersion(LATEST_CLUSTER_VERSION);
  return cipher;
}
