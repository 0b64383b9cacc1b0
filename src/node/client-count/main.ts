/**
 * Prints the number of NBD clients of the node whose node.toml is the argument. The Debian package runs this before it
 * is removed.
 */
import { AdminClient } from '../../api/client/client.ts';
import { systemClock } from '../../daemon/clock.ts';
import { loadConfig } from '../../daemon/config.ts';

const TIMEOUT_MS = 20_000;

async function countClients(configFile: string): Promise<string> {
  const client = new AdminClient(loadConfig(configFile).http.socket, systemClock, { timeoutMs: TIMEOUT_MS });
  const count = /^archipelago_nbd_clients(?:\{.*\})? (\d+)$/m.exec(await client.metrics())?.[1];
  if (count === undefined) throw new Error('the data process does not respond');
  return count;
}

try {
  process.stdout.write(`${await countClients(process.argv[2]!)}\n`);
} catch (error) {
  process.stderr.write(`archipelago: cannot count the NBD clients: ${(error as Error).message}\n`);
  process.exitCode = 1;
}
