/** Downloads by one client, of objects that are not in the servers' page cache. */
import { run } from '../../../chaos/process/programs.ts';
import type { BenchResult } from '../../main.ts';
import { figure, middlePair } from '../figures.ts';
import type { Bodies } from './bodies.ts';
import type { S3Client } from './s3-client.ts';

export const COLD_DOWNLOADS = 'cold GET 64 MiB, one client';
const NAMES = Array.from({ length: 8 }, (_, place) => `large/cold${place}`);
const EVICT = 'sync "$@" && for file; do dd if="$file" iflag=nocache count=0 status=none; done';

interface Server {
  readonly name?: string;
  readonly client: S3Client;
}

/** Compares the first server with each of the others. All of them must have their data below `directory`. */
export async function coldDownloads(
  servers: readonly Server[],
  directory: string,
  bodies: Bodies,
  turns: number,
): Promise<BenchResult[]> {
  for (const { client } of servers) for (const name of NAMES) await bodies.use((body) => client.ask('PUT', name, body));
  const rates = servers.map((): number[] => []);
  for (let turn = 0; turn < turns; turn++) {
    await run('find', [directory, '-type', 'f', '-size', '+512k', '-exec', 'sh', '-c', EVICT, 'sh', '{}', '+']);
    for (const place of servers.map((_, offset) => (offset + turn) % servers.length)) {
      const beganMs = performance.now();
      for (const name of NAMES) await servers[place]!.client.ask('GET', name);
      rates[place]!.push((NAMES.length * 1000) / (performance.now() - beganMs));
    }
  }
  return servers.slice(1).map(({ name }, place) => {
    const { ours, peer } = middlePair(rates[0]!.map((own, turn) => ({ ours: own, peer: rates[place + 1]![turn]! })));
    return figure(`${COLD_DOWNLOADS}, ${name}`, ours, peer, 'a second', { of: 'ratio', limit: 1, atLeast: true });
  });
}
