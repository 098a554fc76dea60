import {
  type DownloadRequest,
  type DownloadTicket,
  ticketRequest,
} from '../../model/relay-protocol.ts';
import { getSocketTarget, relay } from './connection.ts';

/** Returns a URL at the connected master that works once. Rejects with an ApiError. */
export async function requestDownload(
  source: DownloadRequest,
): Promise<DownloadTicket & { readonly url: URL }> {
  const ticket = await relay<DownloadTicket>(ticketRequest, source);
  return { ...ticket, url: new URL(ticket.path, getSocketTarget('/').url.replace(/^ws/, 'http')) };
}
