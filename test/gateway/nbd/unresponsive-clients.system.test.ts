/** TCP clients that acknowledge nothing, compared with clients that are only slow. */
import { spawn } from 'node:child_process';
import { expect, it, onTestFinished } from 'vitest';
import type { Clock, VolumeId } from '../../../src/base/index.ts';
import { NbdServer } from '../../../src/gateway/nbd/server.ts';
import { requireTools } from '../../support/tools.ts';
import { RamVolume } from './ram-device.ts';
import { serve, until } from './support.ts';

const MIB = 1024 * 1024;
const HURRY = 10;
const VOLUME = { id: 1 as VolumeId, name: 'v' };

const hurried: Clock = {
  nowMs: () => performance.now() * HURRY,
  wallMs: () => Date.now(),
  setTimer(delayMs, callback) {
    const timer = setTimeout(callback, delayMs / HURRY);
    return { cancel: () => clearTimeout(timer) };
  },
};

/**
 * Attaches and requests data that it does not read. Optionally it first drops all incoming packets, like a host without
 * power.
 */
const CLIENT = `
import ctypes, socket, struct, sys, time
client = socket.create_connection(('127.0.0.1', int(sys.argv[1])))
client.recv(18, socket.MSG_WAITALL)
client.sendall(struct.pack('>I8sII', 3, b'IHAVEOPT', 1, 1) + b'v')
client.recv(10, socket.MSG_WAITALL)
if sys.argv[2] == 'silent':
    drop = ctypes.create_string_buffer(struct.pack('HBBI', 6, 0, 0, 0))
    client.setsockopt(socket.SOL_SOCKET, 26, struct.pack('HL', 1, ctypes.addressof(drop)))
for request in range(4):
    client.sendall(struct.pack('>IHHQQI', 0x25609513, 0, 0, request, 0, 16 << 20))
time.sleep(600)`;

function start(server: NbdServer, kind: 'slow' | 'silent'): void {
  const child = spawn('python3', ['-c', CLIENT, String(server.port), kind], { stdio: ['ignore', 'ignore', 'inherit'] });
  onTestFinished(() => void child.kill('SIGKILL'));
}

requireTools(['python3'])('a client that acknowledges nothing', () => {
  it('is disconnected, but a slow reader is not', async () => {
    const { directory, log } = await serve({ v: new RamVolume(16 * MIB) });
    const server = await NbdServer.listen({ host: '127.0.0.1', port: 0 }, { directory, log, clock: hurried });
    onTestFinished(() => server.close({ signal: AbortSignal.abort() }));
    start(server, 'slow');
    await until(() => server.clients === 1);
    const slow = server.clientsOf(VOLUME).map(({ address }) => address);
    expect(slow).toHaveLength(1);
    start(server, 'silent');
    await until(() => server.clients === 2);
    await until(() => server.clients === 1);
    expect(server.clientsOf(VOLUME).map(({ address }) => address)).toEqual(slow);
  });
});
