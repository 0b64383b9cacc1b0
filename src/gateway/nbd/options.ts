/** Encodes and parses the server's side of the handshake messages. */
import { isUtf8 } from 'node:buffer';
import { concatBytes } from '../../base/index.ts';
import * as nbd from '../../nbd/protocol.ts';

/** A longer option is refused unread. No client needs one, because names are limited to 4096 bytes. */
export const MAX_OPTION_BYTES = 32 * 1024;
export const HANDSHAKE_FLAGS = nbd.FLAG_FIXED_NEWSTYLE | nbd.FLAG_NO_ZEROES;

export function encodeGreeting(): Uint8Array {
  const greeting = new DataView(new ArrayBuffer(18));
  greeting.setUint32(0, nbd.NBD_MAGIC_HIGH);
  greeting.setUint32(4, nbd.NBD_MAGIC_LOW);
  greeting.setUint32(8, nbd.OPTION_MAGIC_HIGH);
  greeting.setUint32(12, nbd.OPTION_MAGIC_LOW);
  greeting.setUint16(16, HANDSHAKE_FLAGS);
  return new Uint8Array(greeting.buffer);
}

/** Encodes one reply for each entry, as a 32-bit prefix and a name, and the final ACK. */
export function encodeList(option: number, type: number, entries: readonly [number, string][]): Uint8Array {
  const replies = entries.map(([prefix, name]) => {
    const entry = Buffer.alloc(4 + Buffer.byteLength(name));
    entry.writeUInt32BE(prefix);
    entry.write(name, 4);
    return encodeReply(option, type, entry);
  });
  return concatBytes([...replies, encodeReply(option, nbd.REP_ACK, '')]);
}

export function encodeReply(option: number, type: number, payload: Uint8Array | string): Uint8Array {
  const data = typeof payload === 'string' ? nbd.encodeMessage(payload, nbd.MAX_STRING_BYTES) : payload;
  const header = new DataView(new ArrayBuffer(nbd.OPTION_REPLY_HEADER_BYTES));
  header.setUint32(0, nbd.OPTION_REPLY_MAGIC_HIGH);
  header.setUint32(4, nbd.OPTION_REPLY_MAGIC_LOW);
  header.setUint32(8, option);
  header.setUint32(12, type);
  header.setUint32(16, data.length);
  return concatBytes([new Uint8Array(header.buffer), data]);
}

/** Parses the data of INFO and GO: name length, name, number of information requests, requests. */
export function parseInfoRequest(data: Buffer): { name: string; infos: number[] } | null {
  if (data.length < 6) return null;
  const nameLength = data.readUInt32BE(0);
  if (nameLength > data.length - 6) return null;
  // Decoding invalid UTF-8 could yield the name of another volume.
  if (!isUtf8(data.subarray(4, 4 + nameLength))) return null;
  const count = data.readUInt16BE(4 + nameLength);
  if (data.length !== 6 + nameLength + 2 * count) return null;
  const infos = Array.from({ length: count }, (_, i) => data.readUInt16BE(6 + nameLength + 2 * i));
  return { name: data.toString('utf8', 4, 4 + nameLength), infos };
}

/**
 * Parses the data of LIST_META_CONTEXT and SET_META_CONTEXT: name, number of queries, queries. Each string has a length
 * prefix.
 */
export function parseContextRequest(data: Buffer): { name: string; queries: string[] } | null {
  let at = 0;
  const readString = (): string | null => {
    if (data.length - at < 4) return null;
    const length = data.readUInt32BE(at);
    if (data.length - at - 4 < length) return null;
    at += 4 + length;
    const bytes = data.subarray(at - length, at);
    return isUtf8(bytes) ? bytes.toString() : null;
  };
  const name = readString();
  if (name === null || data.length - at < 4) return null;
  const count = data.readUInt32BE(at);
  at += 4;
  const queries: string[] = [];
  while (queries.length < count) {
    const query = readString();
    if (query === null) return null;
    queries.push(query);
  }
  return at === data.length ? { name, queries } : null;
}
