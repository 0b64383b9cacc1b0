/**
 * A fake data process for the front. It takes every client and responds to each byte with its pid and a line feed. On
 * `g` it passes the client back and reports that. With `STUCK` it requests the clients and hangs.
 */
import { createServer, Socket } from 'node:net';
import { CONTROL_DESCRIPTOR, FIRST_NBD_DESCRIPTOR } from '../../../src/daemon/flags.ts';
import type { KeptClient } from '../../../src/daemon/front/messages.ts';
import { FrontPort } from '../../../src/daemon/front/port.ts';
import type { SocketHandle } from '../../../src/gateway/nbd/adopt.ts';

const front = new FrontPort();
const control = new Socket({ fd: CONTROL_DESCRIPTOR });
const serve = (client: KeptClient, handle: SocketHandle): void => {
  const socket = new Socket({ handle } as object);
  socket.on('error', () => undefined);
  socket.on('data', (bytes) => {
    if (!bytes.includes('g')) {
      socket.write(`${process.pid}\n`);
      return;
    }
    (socket as unknown as { _handle: null })._handle = null;
    handle.readStop();
    void front.keep(client, handle).then(() => control.write('"kept"\n'));
  });
};
createServer({ pauseOnConnect: true }, (accepted) => {
  const holder = accepted as unknown as { _handle: SocketHandle | null };
  const handle = holder._handle as SocketHandle;
  holder._handle = null;
  serve({} as KeptClient, handle);
}).listen({ fd: FIRST_NBD_DESCRIPTOR });
control.on('close', () => void front.releaseStore().then(() => process.exit(0))).resume();
process.on('disconnect', () => process.exit(0));
void front.fetch(serve);
// Blocks without reading any message.
if (process.env['STUCK']) for (;;);
