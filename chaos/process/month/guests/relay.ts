/** Serves a drive to nbdfuse, which by itself neither reconnects nor pauses on a full store. */
import { once } from 'node:events';
import { createServer, type Socket } from 'node:net';
import type { NbdClient } from '../../../../src/nbd/client.ts';
import * as nbd from '../../../../src/nbd/protocol.ts';
import type { AtEnd } from '../../ending.ts';
import type { Drive } from './drive.ts';

/** NBD's oldstyle negotiation consists of one message from the server. */
const OLDSTYLE = { magic: 0x00420281861253n, bytes: 152 };

/** Returns the URI. This process must not access the export synchronously. */
export async function startRelay(drive: Drive, sizeBytes: number, path: string, atEnd: AtEnd): Promise<string> {
  const greeting = Buffer.alloc(OLDSTYLE.bytes);
  greeting.write('NBDMAGIC');
  greeting.writeBigUInt64BE(OLDSTYLE.magic, 8);
  greeting.writeBigUInt64BE(BigInt(sizeBytes), 16);
  greeting.writeUInt32BE(nbd.TRANSMIT_HAS_FLAGS | nbd.TRANSMIT_SEND_FLUSH, 24);
  const server = createServer((socket) => {
    socket.write(greeting);
    serve(socket, drive);
  });
  await once(server.listen(path), 'listening');
  atEnd(() => server.close());
  return `nbd+unix:///?socket=${path}`;
}

function serve(socket: Socket, drive: Drive): void {
  let received = Buffer.alloc(0);
  // nbdfuse is killed at the end.
  socket.on('error', () => undefined);
  socket.on('data', (data: Buffer) => {
    received = Buffer.concat([received, data]);
    while (received.length >= nbd.REQUEST_BYTES) {
      const command = received.readUInt16BE(6);
      if (command === nbd.CMD_DISC) return void socket.end();
      const end = nbd.REQUEST_BYTES + (command === nbd.CMD_WRITE ? received.readUInt32BE(24) : 0);
      if (received.length < end) return;
      void respond(received.subarray(0, end), drive).then((reply) => socket.write(reply));
      received = received.subarray(end);
    }
  });
}

async function respond(request: Buffer, drive: Drive): Promise<Buffer> {
  const [command, offset, length] = [request.readUInt16BE(6), request.readUIntBE(18, 6), request.readUInt32BE(24)];
  const perform = <Value>(verb: string, send: (client: NbdClient) => Promise<Value>) =>
    drive.perform(`${verb} ${offset}..${offset + length}`, send);
  const reply = Buffer.alloc(nbd.SIMPLE_REPLY_BYTES);
  reply.writeUInt32BE(nbd.SIMPLE_REPLY_MAGIC);
  request.copy(reply, 8, 8, 16);
  try {
    if (command === nbd.CMD_READ)
      return Buffer.concat([reply, await perform('read', (client) => client.read(offset, length))]);
    if (command === nbd.CMD_FLUSH) await perform('flush', (client) => client.flush());
    else await perform('write', (client) => client.write(offset, request.subarray(nbd.REQUEST_BYTES)));
  } catch {
    // A drive gives up only when the soak ends, and the file system must then be unmounted.
    reply.writeUInt32BE(nbd.EIO, 4);
  }
  return reply;
}
