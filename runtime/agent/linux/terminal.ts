/**
 * Resizes pseudo-terminals (pty(7)) through ioctl(2), which Node does not expose. launcher.pl opens
 * them.
 */
import { closeSync, constants, openSync } from 'node:fs';
import { createRequire } from 'node:module';
import type { TerminalSize } from '#protocol/agents/attachment.ts';
import { MesozooError } from '#protocol/core/errors.ts';

interface Native {
  ioctl(descriptor: number, request: number, size: Uint8Array): number;
}

/** The same on every architecture that koffi supports (asm-generic/ioctls.h). */
const TIOCSWINSZ = 0x5414;
/** Device numbers of pseudo-terminals (Documentation/admin-guide/devices.txt). */
const MAJOR_FIRST = 136;
const MAJOR_LAST = 143;

let loaded: Native | undefined;

/** Loads the native binding before a terminal is launched. Throws MISSING_PROGRAM. */
export function prepareTerminals(): void {
  loaded ??= load();
}

/**
 * `device` is the terminal's device number from /proc; 0 means none. The kernel notifies the
 * foreground processes with SIGWINCH.
 */
export function resizeTerminal(device: number, size: TerminalSize): void {
  const major = (device >> 8) & 0xfff;
  if (major < MAJOR_FIRST || major > MAJOR_LAST) return;
  const minor = (device & 0xff) | ((device >> 12) & 0xfff00);
  const path = `/dev/pts/${((major - MAJOR_FIRST) << 20) + minor}`;
  loaded ??= load();
  let descriptor: number;
  try {
    descriptor = openSync(path, constants.O_RDWR | constants.O_NOCTTY | constants.O_NONBLOCK);
  } catch {
    return; // the terminal has been closed
  }
  setSize(descriptor, size);
  closeSync(descriptor);
}

function setSize(descriptor: number, { columns, rows }: TerminalSize): void {
  const window = new Uint16Array([rows, columns, 0, 0]);
  loaded!.ioctl(descriptor, TIOCSWINSZ, new Uint8Array(window.buffer));
}

function load(): Native {
  try {
    const koffi = createRequire(import.meta.url)('koffi') as typeof import('koffi');
    // Node is linked against the C library, so its own symbols include ioctl.
    const library = koffi.load(null);
    return {
      ioctl: library.func('int ioctl(int descriptor, unsigned long request, void *size)'),
    };
  } catch (cause) {
    throw new MesozooError(
      'MISSING_PROGRAM',
      'for a terminal the agent needs the npm package koffi ("npm install koffi")',
      { cause },
    );
  }
}
