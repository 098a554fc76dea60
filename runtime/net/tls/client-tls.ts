/**
 * TLS for ZooKeeper clients: loads the keys and settings of a zoo.cfg, and reloads them when their
 * files change.
 */

import { Socket } from 'node:net';
import { createSecureContext, TLSSocket, type TlsOptions } from 'node:tls';
import type { SecureClientSettings } from '#actors/coord/api/zookeeper/config/settings.ts';
import type { Logger } from '#actors/ports/actor.ts';
import { readFileStamp } from './renewal.ts';
import { buildTlsServerOptions, listTlsFiles } from './server-options.ts';

export interface ClientTls {
  /** The options from the files' current content. */
  readonly options: TlsOptions;
  /** When the certificate in `options` expires, in Unix milliseconds. */
  readonly expiryMs: number | undefined;
  /** Whether a client certificate must name the client's IP address. */
  readonly verifiesAddress: boolean;
  readonly detectionTimeoutMs: number;
  /**
   * Calls `renewed` with the new options after each reload. Returns a function that unsubscribes.
   */
  onRenewal(renewed: (options: TlsOptions) => void): () => void;
  close(): void;
}

/** The files are polled, because a file watch would miss a symbolic link that is repointed. */
const POLL_INTERVAL_MS = 1_000;

/**
 * Throws BAD_ARGUMENT like `buildTlsServerOptions`. If a later reload fails, the previous keys stay
 * in use.
 */
export function openClientTls(settings: SecureClientSettings, log: Logger): ClientTls {
  const files = settings.reloadsFiles ? listTlsFiles(settings) : [];
  // Take the stamps before reading, so that a concurrent change causes another reload.
  let known = files.map(readFileStamp);
  let options = buildTlsServerOptions(settings);
  let expiryMs = readExpiryMs(options);
  const listeners = new Set<(options: TlsOptions) => void>();
  const poll = () => {
    const now = files.map(readFileStamp);
    const changed = files.filter((_, index) => now[index] !== known[index]);
    if (changed.length === 0) return;
    known = now;
    try {
      options = buildTlsServerOptions(settings);
    } catch (error) {
      const reason = (error as Error).message;
      log.error('failed to reload TLS files; keeping the previous keys', {
        changed,
        reason,
      });
      return;
    }
    expiryMs = readExpiryMs(options);
    for (const renewed of listeners) renewed(options);
    log.info('reloaded TLS files for new connections', { changed });
  };
  const timer = files.length === 0 ? undefined : setInterval(poll, POLL_INTERVAL_MS).unref();
  return {
    get options() {
      return options;
    },
    get expiryMs() {
      return expiryMs;
    },
    verifiesAddress: settings.verifiesClientAddress,
    detectionTimeoutMs: settings.detectionTimeoutMs,
    onRenewal(renewed) {
      listeners.add(renewed);
      return () => listeners.delete(renewed);
    },
    close() {
      clearInterval(timer);
    },
  };
}

/** Only a socket reveals which certificate OpenSSL has taken from a PEM or PKCS #12 file. */
function readExpiryMs(options: TlsOptions): number | undefined {
  const socket = new TLSSocket(new Socket(), { secureContext: createSecureContext(options) });
  const certificate = socket.getX509Certificate();
  socket.destroy();
  return certificate?.validToDate.getTime();
}
