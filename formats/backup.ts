/** Backups. */

/**
 * Releases up to 1.4 took a passphrase file's bytes for UTF-8, with its byte order mark, and with
 * U+FFFD for each invalid byte. Returns the passphrases that such a backup may have: that of this
 * very file, and those of the same `passphrase` as other editors have saved it.
 */
export function listEarlierPassphrases(file: Uint8Array, passphrase: string | undefined): string[] {
  const texts = passphrase === undefined ? [] : [passphrase, `\uFEFF${passphrase}`];
  const fromPowerShell = texts.slice(1).map((text) => Buffer.from(`${text}\r\n`, 'utf16le'));
  const files = [file, ...texts, ...fromPowerShell].map((one) => Buffer.from(one).toString());
  return [...new Set(files.map((text) => text.split(/\r?\n/)[0]!.normalize()))];
}
