/** An object server with a monitor, and a client that writes raw HTTP to it. */
import { once } from 'node:events';
import { connect } from 'node:net';
import { expect, onTestFinished } from 'vitest';
import { silentLog } from '../../../src/base/index.ts';
import { systemClock } from '../../../src/daemon/clock.ts';
import type { RequestMonitor } from '../../../src/gateway/object-http/monitor.ts';
import { startObjectServer } from '../../../src/gateway/object-http/server.ts';
import { send } from '../swift/client.ts';
import { Users } from '../swift/users.ts';
import { newWorld } from '../swift/world.ts';

/** The account `demo` has the user `anna` and the container `box`. */
export async function monitoredServer(monitor: RequestMonitor) {
  const users = new Users(systemClock);
  const credentials = await users.add('demo:anna', 'owner');
  const token = credentials['x-auth-token']!;
  const { swift } = newWorld(systemClock, { authentication: users.authentication });
  await send(swift, { method: 'PUT', path: 'demo/box' }, credentials);
  const address = { host: '127.0.0.1', port: 0, tls: null };
  const server = await startObjectServer({ ...address, handler: swift, log: silentLog, monitor });
  onTestFinished(() => server.close());

  /** Starts a request. Each character is one byte. */
  const open = (line: string, headers: readonly string[] = [`X-Auth-Token: ${token}`], body = '') => {
    const socket = connect(server.port, address.host);
    socket.write(
      [`${line} HTTP/1.1`, 'Host: objects', 'Connection: close', ...headers, '', body].join('\r\n'),
      'latin1',
    );
    return socket;
  };
  const inFlight = () => monitor.statistics().reduce((total, each) => total + each.inFlight, 0);
  const idle = () => expect.poll(inFlight, { interval: 1, timeout: 10_000 }).toBe(0);
  /** Returns the whole response. */
  const request = async (...parts: Parameters<typeof open>) => {
    const chunks: Buffer[] = [];
    const socket = open(...parts).on('data', (chunk: Buffer) => chunks.push(chunk));
    await once(socket, 'close');
    await idle();
    return Buffer.concat(chunks).toString('latin1');
  };
  const withLength = (length: number) => [`X-Auth-Token: ${token}`, `Content-Length: ${length}`];
  return { server, swift, credentials, token, open, request, idle, withLength };
}
