/** Returns the bytes of a reply, which carries them as binary, as base64 or as UTF-8 text. */
export function decodeReplyData(reply: {
  readonly data?: string | Uint8Array;
  readonly dataBase64?: string;
}): Uint8Array {
  if (reply.data instanceof Uint8Array) return reply.data;
  if (reply.dataBase64 !== undefined) return Buffer.from(reply.dataBase64, 'base64');
  return Buffer.from(reply.data ?? '');
}
