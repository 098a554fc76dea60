/** Follows the expiry of an external NATS server's certificate. */
import type { ConnectedTransport } from '../nats/nats.ts';
import { expiresSoon } from './certificates.ts';

type Connection = Pick<ConnectedTransport, 'certificateExpiryMs' | 'close'>;

/**
 * A connection keeps the certificate that it began with, which the server may have replaced long
 * ago. So while that one expires soon, we connect to each server anew. The returned function
 * resolves with the earliest expiry in Unix milliseconds, or undefined without TLS.
 */
export function followNatsExpiry(
  current: Connection,
  urls: string,
  connect: (url: string) => Promise<Connection>,
): () => Promise<number | undefined> {
  const probe = async (url: string) => {
    // The server is down, or its certificate has expired. Neither tells of a renewal.
    const connection = await connect(url).catch(() => undefined);
    const expiryMs = connection?.certificateExpiryMs();
    await connection?.close();
    return expiryMs ?? [];
  };
  let earliestMs: number | undefined;
  return async () => {
    earliestMs ??= current.certificateExpiryMs();
    if (!expiresSoon(earliestMs)) return earliestMs;
    const expiries = (await Promise.all(urls.split(',').map(probe))).flat();
    if (expiries.length > 0) earliestMs = Math.min(...expiries);
    return earliestMs;
  };
}
