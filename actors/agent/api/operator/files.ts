/** The operator API calls that read sandbox files. */

import { textResponse } from '#actors/shared/http/responses.ts';
import { limits } from '#protocol/core/limits.ts';
import { fileErrorResponse, joinPath, locate } from '../views/sandbox-paths.ts';
import { type CallHandlers, respond } from './exchange.ts';

export const fileCalls: CallHandlers = {
  LIST_FILES: (exchange, call) => {
    const { context, reply } = exchange;
    const { path } = call.list_files!;
    const found = locate(context, path, reply);
    found?.files.list(found.where, (entries) => {
      if ('refused' in entries) return reply(fileErrorResponse(entries, path));
      const file_infos = entries.map((entry) => ({
        path: joinPath(path, entry.name),
        nlink: entry.links,
        size: entry.bytes,
        mtime: { nanoseconds: Math.floor(entry.modifiedAtMs / 1000) * 1e9 },
        mode: entry.mode,
        uid: entry.owner,
        gid: entry.group,
      }));
      respond(exchange, { type: 'LIST_FILES', list_files: { file_infos } });
    });
  },

  READ_FILE: (exchange, call) => {
    const { context, reply } = exchange;
    const { path, offset, length = limits.outputChunkBytes } = call.read_file!;
    const found = locate(context, path, reply);
    found?.files.read(found.where, offset, Math.min(length, limits.outputChunkBytes), (piece) => {
      if ('refused' in piece) return reply(fileErrorResponse(piece, path));
      // The response has no field for a different start offset.
      if (piece.offset > offset)
        return reply(
          textResponse(400, `Old output was dropped: read from offset ${piece.offset}.\n`),
        );
      const data = Buffer.from(piece.data).toString('base64');
      respond(exchange, { type: 'READ_FILE', read_file: { size: piece.size, data } });
    });
  },
};
