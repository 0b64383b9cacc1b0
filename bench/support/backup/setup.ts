/** What the backup benchmarks share. */
import { randomBytes } from 'node:crypto';
import { open } from 'node:fs/promises';
import { join } from 'node:path';
import type { Cluster } from '../../../chaos/process/cluster.ts';
import { awsEnvironment, type Minio } from '../../../chaos/process/minio.ts';
import { run as execute } from '../../../chaos/process/programs.ts';
import { withNbd } from '../nbd.ts';

/** Replaces the AWS environment, which the CLI and restic inherit. */
export function useServer(server: Minio): void {
  for (const name of Object.keys(process.env)) if (name.startsWith('AWS_')) delete process.env[name];
  Object.assign(process.env, awsEnvironment(server));
}

/** Returns the seconds and the result. */
export async function timed<Result>(work: () => Promise<Result>): Promise<[number, Result]> {
  const startedMs = performance.now();
  const result = await work();
  return [(performance.now() - startedMs) / 1000, result];
}

export function resticAt(
  { repository, directory }: { repository: string; directory: string },
  ...args: string[]
): Promise<string> {
  return execute('restic', ['--repo', repository, '--cache-dir', join(directory, 'cache'), '--quiet', ...args]);
}

/** Writes the same random data to the volume and to its image file. */
export async function writeBoth(cluster: Cluster, image: string, offsets: readonly number[], lengthBytes: number) {
  const file = await open(image, 'r+');
  await withNbd(cluster.uri('disk', 'n1'), async (disk) => {
    for (const offset of offsets) {
      const data = randomBytes(lengthBytes);
      await Promise.all([disk.write(offset, data), file.write(data, 0, data.length, offset)]);
    }
    await Promise.all([disk.flush(), file.sync()]);
  }).finally(() => file.close());
}
