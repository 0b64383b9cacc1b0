/**
 * Prints the number of NBD clients of the node whose node.toml is the argument. The Debian package runs this before it
 * is removed.
 */
import { once } from 'node:events';
import { get, type IncomingMessage } from 'node:http';
import { text } from 'node:stream/consumers';
import { systemClock } from '../clock.ts';
import { loadConfig } from '../config.ts';

const TIMEOUT_MS = 20_000;

async function countClients(configFile: string): Promise<string> {
  const request = get({ socketPath: loadConfig(configFile).http.socket, path: '/metrics' });
  const timer = systemClock.setTimer(TIMEOUT_MS, () => request.destroy(new Error('the request timed out')));
  try {
    const [response] = (await once(request, 'response')) as [IncomingMessage];
    const count = /^archipelago_nbd_clients(?:\{.*\})? (\d+)$/m.exec(await text(response))?.[1];
    if (count === undefined) throw new Error('the data process does not respond');
    return count;
  } finally {
    timer.cancel();
  }
}

try {
  process.stdout.write(`${await countClients(process.argv[2]!)}\n`);
} catch (error) {
  process.stderr.write(`archipelago: cannot count the NBD clients: ${(error as Error).message}\n`);
  process.exitCode = 1;
}
