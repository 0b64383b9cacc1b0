/**
 * The structured reply to a read. A large read sends its runs of zeros as hole chunks, because block status reports a
 * partly written block as data, and a copy then reads all of it.
 *
 * Nothing is copied: a data chunk's header overwrites the bytes before its data, and a hole chunk its own zeros.
 */
import { type ByteRun, splitZeroRuns } from '../../base/index.ts';
import * as nbd from '../../nbd/protocol.ts';
import type { PooledBuffer } from './buffers.ts';
import type { ReplyQueue } from './replies.ts';
import type { NbdRequest } from './request.ts';

/** A shorter read is not searched for zeros. */
const SPARSE_READ_BYTES = 128 * 1024;
/** A run of zeros must have room for its chunk, and for the header of the next one. */
const MIN_HOLE_BYTES = nbd.HOLE_CHUNK_BYTES + nbd.DATA_CHUNK_BYTES;

/** Queues the reply. `reply` has `DATA_CHUNK_BYTES` of room before the request's data, and its reference passes on. */
export function commitReadChunks(replies: ReplyQueue, request: NbdRequest, reply: PooledBuffer): void {
  const { length, replyStart } = request;
  if (request.hole) {
    commitHole(replies, request, reply, replyStart, 0, length);
    return;
  }
  if (length < SPARSE_READ_BYTES || (request.flags & nbd.CMD_FLAG_DF) !== 0) {
    commitData(replies, request, reply, 0, length);
    return;
  }
  const runs = withoutShortHoles(splitZeroRuns(request.offset, request.data));
  reply.references += runs.length - 1;
  for (const { start, end, isZero } of runs) {
    if (isZero) commitHole(replies, request, reply, replyStart + nbd.DATA_CHUNK_BYTES + start, start, end);
    else commitData(replies, request, reply, start, end);
  }
}

/** Only the first and the last run can be a short hole. Each joins its neighbor. */
function withoutShortHoles(runs: ByteRun[]): ByteRun[] {
  const isShort = ({ start, end, isZero }: ByteRun) => isZero && end - start < MIN_HOLE_BYTES;
  const kept = runs.filter((run) => !isShort(run));
  kept[0]!.start = 0;
  kept.at(-1)!.end = runs.at(-1)!.end;
  return kept;
}

function commitData(replies: ReplyQueue, request: NbdRequest, reply: PooledBuffer, start: number, end: number): void {
  const at = request.replyStart + start;
  const chunkBytes = nbd.DATA_CHUNK_BYTES + end - start;
  writeReadHeader(reply.view, at, nbd.REPLY_OFFSET_DATA, chunkBytes, request, start, end);
  replies.commit(reply, at, chunkBytes);
}

function commitHole(
  replies: ReplyQueue,
  request: NbdRequest,
  reply: PooledBuffer,
  at: number,
  start: number,
  end: number,
): void {
  writeReadHeader(reply.view, at, nbd.REPLY_OFFSET_HOLE, nbd.HOLE_CHUNK_BYTES, request, start, end);
  reply.view.setUint32(at + nbd.DATA_CHUNK_BYTES, end - start);
  replies.commit(reply, at, nbd.HOLE_CHUNK_BYTES);
}

function writeReadHeader(
  view: DataView,
  at: number,
  type: number,
  chunkBytes: number,
  { cookieHigh, cookieLow, offset, length }: NbdRequest,
  start: number,
  end: number,
): void {
  const flags = end === length ? nbd.REPLY_FLAG_DONE : 0;
  writeChunkHeader(view, at, type, cookieHigh, cookieLow, chunkBytes - nbd.CHUNK_HEADER_BYTES, flags);
  nbd.setUint64(view, at + nbd.CHUNK_HEADER_BYTES, offset + start);
}

export function writeChunkHeader(
  view: DataView,
  at: number,
  type: number,
  cookieHigh: number,
  cookieLow: number,
  length: number,
  flags: number = nbd.REPLY_FLAG_DONE,
): void {
  view.setUint32(at, nbd.STRUCTURED_REPLY_MAGIC);
  view.setUint16(at + 4, flags);
  view.setUint16(at + 6, type);
  view.setInt32(at + 8, cookieHigh);
  view.setInt32(at + 12, cookieLow);
  view.setUint32(at + 16, length);
}
