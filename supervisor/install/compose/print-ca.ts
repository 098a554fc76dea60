/** Prints the CA that verifies the HTTP ports of a cluster that runs without a supervisor. */
import { CertificateAuthority } from '#runtime/net/tls/authority.ts';

const secret = process.env.MESOZOO_SYSTEM_SECRET;
if (secret) process.stdout.write(await new CertificateAuthority(secret).certificate('https'));
else {
  console.error('MESOZOO_SYSTEM_SECRET is not set: run this in the container of a master');
  process.exitCode = 1;
}
