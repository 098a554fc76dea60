/** The end of what a call has printed to one stream. */

import { limits } from '#protocol/core/limits.ts';
import type { Printed } from '#protocol/tasks/calls/worker-messages.ts';

export class OutputTail {
  private text = '';
  private bytes = 0;

  append(text: string): void {
    this.bytes += Buffer.byteLength(text);
    this.text += text;
    // A character has at least one byte, so this keeps enough, and copies rarely.
    if (this.text.length > 4 * limits.callOutputBytes)
      this.text = this.text.slice(-limits.callOutputBytes - 1);
  }

  read(): Printed {
    const encoded = Buffer.from(this.text);
    let from = Math.max(0, encoded.length - limits.callOutputBytes);
    while (isContinuation(encoded[from])) from++;
    return { tail: encoded.toString('utf8', from), bytes: this.bytes };
  }
}

function isContinuation(byte = 0): boolean {
  return (byte & 0xc0) === 0x80;
}
