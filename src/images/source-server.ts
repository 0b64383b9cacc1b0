/** A minimal read-only NBD server on a private socket, through which QEMU reads what only this process can decrypt. */
import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { createServer, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { ArchipelagoError, EMPTY } from '../base/index.ts';
import {
  CMD_READ,
  EIO,
  FLAG_FIXED_NEWSTYLE,
  INFO_EXPORT,
  NBD_MAGIC_HIGH,
  NBD_MAGIC_LOW,
  OPT_GO,
  OPTION_MAGIC_HIGH,
  OPTION_MAGIC_LOW,
  OPTION_REPLY_MAGIC_HIGH,
  OPTION_REPLY_MAGIC_LOW,
  REP_ACK,
  REP_ERR_UNSUP,
  REP_INFO,
  REQUEST_MAGIC,
  SIMPLE_REPLY_MAGIC,
  TRANSMIT_HAS_FLAGS,
  TRANSMIT_READ_ONLY,
} from '../nbd/protocol.ts';
import type { ImageSource } from './copy.ts';
import { streamSink, streamSource } from './endpoints.ts';

const SECTOR_BYTES = 512;
/** The limit that the protocol sets for a server without block sizes. */
const MAX_PAYLOAD_BYTES = 32 << 20;
const REQUEST_BYTES = 28;

/** The source must have a size. As for a file, QEMU sees it padded with zeros to whole sectors. */
export async function serveSource(source: ImageSource): Promise<{ socket: string; close(): Promise<void> }> {
  // The directory has mode 0700, which keeps the socket private.
  const directory = await mkdtemp(join(tmpdir(), 'archipelago-'));
  const socket = join(directory, 'source.sock');
  const clients = new Set<Socket>();
  const server = createServer((client) => {
    clients.add(client);
    void serve(client, source)
      // QEMU reports the closed connection as a failed read.
      .catch(() => undefined)
      .finally(() => clients.delete(client.destroy()));
  });
  const close = async () => {
    server.close();
    for (const client of clients) client.destroy();
    await rm(directory, { recursive: true, force: true });
  };
  await once(server.listen(socket), 'listening').catch(async (error: unknown) => {
    await close();
    throw ArchipelagoError.from(error, `listening at ${socket}`);
  });
  return { socket, close };
}

async function serve(client: Socket, source: ImageSource): Promise<void> {
  const [input, output] = [streamSource(client), streamSink(client)];
  const send = (...parts: Uint8Array[]) => Promise.all(parts.map((part) => output.write(0, part)));
  const receive = async (length: number) => {
    const bytes = length > MAX_PAYLOAD_BYTES ? EMPTY : await input.read(0, length);
    if (bytes.length < length) throw new ArchipelagoError('io-error', 'the NBD client has sent an incomplete message');
    return Buffer.from(bytes);
  };
  const sizeBytes = source.sizeBytes!;
  await send(
    words(NBD_MAGIC_HIGH, NBD_MAGIC_LOW, OPTION_MAGIC_HIGH, OPTION_MAGIC_LOW),
    Buffer.of(0, FLAG_FIXED_NEWSTYLE),
  );
  await receive(4);
  for (let option = 0; option !== OPT_GO; ) {
    const header = await receive(16);
    option = header.readUInt32BE(8);
    await receive(header.readUInt32BE(12));
    if (option === OPT_GO)
      await send(optionReply(option, REP_INFO, exportInfo(sizeBytes)), optionReply(option, REP_ACK));
    else await send(optionReply(option, REP_ERR_UNSUP));
  }
  for (;;) {
    const request = await receive(REQUEST_BYTES);
    const [offset, length] = [Number(request.readBigUInt64BE(16)), request.readUInt32BE(24)];
    if (request.readUInt32BE(0) !== REQUEST_MAGIC || request.readUInt16BE(6) !== CMD_READ || length > MAX_PAYLOAD_BYTES)
      return;
    // The reply reports a failed read.
    const data = offset < sizeBytes ? await source.read(offset, length).catch(() => null) : EMPTY;
    const reply = Buffer.concat([words(SIMPLE_REPLY_MAGIC, data === null ? EIO : 0), request.subarray(8, 16)]);
    await (data === null ? send(reply) : send(reply, data, Buffer.alloc(length - data.length)));
  }
}

function exportInfo(sizeBytes: number): Buffer {
  const info = Buffer.alloc(12);
  info.writeUInt16BE(INFO_EXPORT);
  info.writeBigUInt64BE(BigInt(Math.ceil(sizeBytes / SECTOR_BYTES) * SECTOR_BYTES), 2);
  info.writeUInt16BE(TRANSMIT_HAS_FLAGS | TRANSMIT_READ_ONLY, 10);
  return info;
}

const optionReply = (option: number, type: number, data: Uint8Array = EMPTY) =>
  Buffer.concat([words(OPTION_REPLY_MAGIC_HIGH, OPTION_REPLY_MAGIC_LOW, option, type, data.length), data]);

function words(...values: number[]): Buffer {
  const bytes = Buffer.alloc(4 * values.length);
  for (const [place, value] of values.entries()) bytes.writeUInt32BE(value, 4 * place);
  return bytes;
}
