/** The number of socket writes that replies take. */
import { Socket } from 'node:net';
import { expect, it, onTestFinished, vi } from 'vitest';
import * as nbd from '../../../src/nbd/protocol.ts';
import { RamVolume } from './ram-device.ts';
import { RawClient, requestHeader, serve } from './support.ts';

const DEPTH = 8;

it('sends the replies of one event loop iteration in one write', async () => {
  const { path } = await serve({ v: new RamVolume(4096, { schedule: (run) => void setImmediate(run) }) });
  const client = new RawClient(path);
  await client.attach('v');
  client.send(...Array.from({ length: DEPTH }, () => requestHeader({ command: nbd.CMD_READ, length: 4096 })));
  const write = vi.spyOn(Socket.prototype, 'write');
  onTestFinished(() => write.mockRestore());
  await client.read(DEPTH * (nbd.SIMPLE_REPLY_BYTES + 4096));
  expect(write).toHaveBeenCalledTimes(1);
});
