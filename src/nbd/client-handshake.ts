/** The client side of the NBD handshake: TLS, structured replies, `base:allocation`, and NBD_OPT_GO. */
import type { ConnectionOptions } from 'node:tls';
import { ArchipelagoError, concatBytes, EMPTY, viewOf } from '../base/index.ts';
import * as nbd from './protocol.ts';
import { type SocketReader, TLS_HINT } from './socket-reader.ts';

/** No legitimate option reply is longer. */
const MAX_OPTION_REPLY_BYTES = 64 * 1024;
/** No legitimate server sends more replies to one option. */
const MAX_OPTION_REPLIES = 1000;
/** The protocol allows a lower maximum payload only for a smaller export. */
const MIN_PAYLOAD_BYTES = 512;
/** The protocol's limit for the minimum block size. */
const MAX_MIN_BLOCK_BYTES = 64 * 1024;

/** The export's properties and the negotiated features. */
export interface ExportInfo {
  readonly sizeBytes: number;
  /** The protocol's transmission flags. */
  readonly flags: number;
  readonly minBlockBytes: number;
  readonly maxPayloadBytes: number;
  readonly structuredReplies: boolean;
  /** The id of the `base:allocation` metadata context, or null if the server lacks it. */
  readonly allocationId: number | null;
}

interface OptionReply {
  readonly type: number;
  readonly data: Buffer;
}

/** Runs the handshake up to the transmission phase. */
export async function negotiate(
  reader: SocketReader,
  exportName: string,
  where: string,
  tls?: ConnectionOptions,
): Promise<ExportInfo> {
  const greeting = await reader.read(18);
  if (greeting.readUInt32BE(0) !== nbd.NBD_MAGIC_HIGH || greeting.readUInt32BE(4) !== nbd.NBD_MAGIC_LOW) {
    throw new ArchipelagoError('unavailable', `${where} is not an NBD server`);
  }
  const flags = greeting.readUInt16BE(16);
  if (greeting.readUInt32BE(8) !== nbd.OPTION_MAGIC_HIGH || (flags & nbd.FLAG_FIXED_NEWSTYLE) === 0) {
    throw new ArchipelagoError('unsupported-version', `${where} does not support fixed newstyle NBD negotiation`);
  }
  const clientFlags = Buffer.alloc(4);
  clientFlags.writeUInt32BE(nbd.FLAG_FIXED_NEWSTYLE | (flags & nbd.FLAG_NO_ZEROES));
  reader.socket.write(clientFlags);

  const negotiation = { reader, where };
  if (tls !== undefined) await startTls(negotiation, tls);
  const [structured] = await sendOption(negotiation, nbd.OPT_STRUCTURED_REPLY, EMPTY).catch(
    (error: ArchipelagoError) => {
      // In TLS 1.3, a server refuses a certificate only after the client has finished its handshake.
      if (tls === undefined || error.code !== 'unavailable') throw error;
      throw new ArchipelagoError(error.code, error.message, {
        hint: 'it may have refused the client certificate; see its log',
      });
    },
  );
  const structuredReplies = structured?.type === nbd.REP_ACK;
  const allocationId = structuredReplies ? await chooseAllocation(negotiation, exportName) : null;
  return { ...(await go(negotiation, exportName)), structuredReplies, allocationId };
}

interface Negotiation {
  readonly reader: SocketReader;
  readonly where: string;
}

async function startTls(negotiation: Negotiation, options: ConnectionOptions): Promise<void> {
  const [reply] = await sendOption(negotiation, nbd.OPT_STARTTLS, EMPTY);
  if (reply?.type !== nbd.REP_ACK) throw new ArchipelagoError('forbidden', `${negotiation.where} does not offer TLS`);
  await negotiation.reader.startTls(options);
}

async function chooseAllocation(negotiation: Negotiation, exportName: string): Promise<number | null> {
  const replies = await sendOption(
    negotiation,
    nbd.OPT_SET_META_CONTEXT,
    concatBytes([lengthAnd(exportName), uint32(1), lengthAnd(nbd.BASE_ALLOCATION)]),
  );
  const context = replies.find(
    ({ type, data }) => type === nbd.REP_META_CONTEXT && data.toString('utf8', 4) === nbd.BASE_ALLOCATION,
  );
  return context === undefined ? null : context.data.readUInt32BE(0);
}

async function go(
  negotiation: Negotiation,
  exportName: string,
): Promise<Pick<ExportInfo, 'sizeBytes' | 'flags' | 'minBlockBytes' | 'maxPayloadBytes'>> {
  const request = concatBytes([lengthAnd(exportName), new Uint8Array([0, 1, 0, nbd.INFO_BLOCK_SIZE])]);
  const replies = await sendOption(negotiation, nbd.OPT_GO, request);
  const last = replies.at(-1)!;
  if (last.type !== nbd.REP_ACK) throw refusal(last, exportName, negotiation.where);
  let found: { sizeBytes: number; flags: number } | null = null;
  let minBlockBytes = 1;
  let maxPayloadBytes = nbd.MAX_PAYLOAD_BYTES;
  for (const { type, data } of replies) {
    if (type !== nbd.REP_INFO || data.length < 2) continue;
    const info = data.readUInt16BE(0);
    if (info === nbd.INFO_EXPORT && data.length >= 12)
      found = { sizeBytes: nbd.getUint64(viewOf(data), 2), flags: data.readUInt16BE(10) };
    if (info === nbd.INFO_BLOCK_SIZE && data.length >= 14) {
      minBlockBytes = Math.min(data.readUInt32BE(2), MAX_MIN_BLOCK_BYTES) || 1;
      maxPayloadBytes = Math.min(data.readUInt32BE(10), nbd.MAX_PAYLOAD_BYTES);
    }
  }
  const leastPayloadBytes = Math.min(MIN_PAYLOAD_BYTES, found?.sizeBytes || 1);
  if (found === null || !Number.isSafeInteger(found.sizeBytes) || maxPayloadBytes < leastPayloadBytes) {
    throw new ArchipelagoError(
      'io-error',
      `${negotiation.where} sent invalid information about the export '${exportName}'`,
    );
  }
  return { ...found, minBlockBytes, maxPayloadBytes };
}

/** Sends an option and collects its replies. The last one is an ACK or an error. */
async function sendOption({ reader, where }: Negotiation, option: number, data: Uint8Array): Promise<OptionReply[]> {
  reader.socket.write(
    concatBytes([
      uint32(nbd.OPTION_MAGIC_HIGH),
      uint32(nbd.OPTION_MAGIC_LOW),
      uint32(option),
      uint32(data.length),
      data,
    ]),
  );
  const replies: OptionReply[] = [];
  while (replies.length < MAX_OPTION_REPLIES) {
    const header = await reader.read(nbd.OPTION_REPLY_HEADER_BYTES);
    const length = header.readUInt32BE(16);
    const magicIsRight =
      header.readUInt32BE(0) === nbd.OPTION_REPLY_MAGIC_HIGH && header.readUInt32BE(4) === nbd.OPTION_REPLY_MAGIC_LOW;
    if (!magicIsRight || header.readUInt32BE(8) !== option || length > MAX_OPTION_REPLY_BYTES) break;
    const type = header.readUInt32BE(12);
    replies.push({ type, data: await reader.read(length) });
    if (type === nbd.REP_ACK || type >= nbd.REP_ERROR_BIT) return replies;
  }
  throw new ArchipelagoError('io-error', `${where} violated the NBD protocol in its reply to option ${option}`);
}

function refusal(reply: OptionReply, exportName: string, where: string): ArchipelagoError {
  const detail = reply.data.length === 0 ? '' : `: ${reply.data.toString()}`;
  switch (reply.type) {
    case nbd.REP_ERR_UNKNOWN:
      return new ArchipelagoError('not-found', `${where} has no export '${exportName}'${detail}`);
    case nbd.REP_ERR_TLS_REQD:
      return new ArchipelagoError('forbidden', `${where} requires TLS${detail}`, { hint: TLS_HINT });
    case nbd.REP_ERR_POLICY:
      return new ArchipelagoError('forbidden', `${where} refused the export '${exportName}'${detail}`);
    case nbd.REP_ERR_SHUTDOWN:
      return new ArchipelagoError('unavailable', `${where} cannot serve the export '${exportName}' now${detail}`);
    case nbd.REP_ERR_UNSUP:
      return new ArchipelagoError('unsupported-version', `${where} does not support NBD_OPT_GO${detail}`);
    default:
      return new ArchipelagoError(
        'io-error',
        `${where} refused the export '${exportName}' with ${reply.type.toString(16)}${detail}`,
      );
  }
}

function uint32(value: number): Uint8Array {
  const bytes = Buffer.alloc(4);
  bytes.writeUInt32BE(value);
  return bytes;
}

function lengthAnd(text: string): Uint8Array {
  return concatBytes([uint32(Buffer.byteLength(text)), Buffer.from(text)]);
}
