/** Runs the backup engine in the test's process against a real node, which saves the start of the CLI. */
import { createHash, randomBytes } from 'node:crypto';
import { expect } from 'vitest';
import type { AdminClient } from '../../../src/api/client/client.ts';
import { createBackup } from '../../../src/backup/create/create.ts';
import { restoreBackup } from '../../../src/backup/restore.ts';
import { DirectoryTarget } from '../../../src/backup/target/directory-target.ts';
import { plainTarget, type Target } from '../../../src/backup/target/target.ts';
import { NbdClient } from '../../../src/nbd/client.ts';
import { contextOf, temporaryDirectory } from '../../backup/support.ts';

export const MIB = 1024 ** 2;

export function backupsAt(client: AdminClient, path = temporaryDirectory()) {
  const api = client.request;
  const context = { ...contextOf(plainTarget(new DirectoryTarget(path))), client };
  const withDisk = async <Result>(name: string, work: (disk: NbdClient) => Promise<Result>) => {
    const disk = await NbdClient.connect((await api('volumeUri', { name })).uri);
    return work(disk).finally(() => disk.close());
  };
  const write = (name: string, offset: number, length: number) =>
    withDisk(name, (disk) => disk.write(offset, randomBytes(length), { fua: true }));
  const hash = (name: string) =>
    withDisk(name, async (disk) =>
      createHash('sha1')
        .update(await disk.read(0, disk.sizeBytes))
        .digest('hex'),
    );
  return {
    api,
    path,
    context,
    withDisk,
    write,
    hash,
    /** Creates a volume of 12 MiB with 6 MiB of data. */
    async fill(name: string, options: { account?: string; blockSize?: number } = {}) {
      const volume = await api('createVolume', { body: { name, size: 12 * MIB, ...options } });
      await write(name, 0, 6 * MIB);
      return volume;
    },
    /** Backs a volume up, and checks that the backup restores to its content. */
    async roundTrip(volume: string) {
      const backup = await createBackup({ allowPlain: true, volume }, context);
      await restoreBackup({ id: backup.id, name: backup.id }, context);
      expect(await hash(backup.id)).toBe(await hash(volume));
      return backup;
    },
    snapshots: (volume: string) => api('listVolumes', { query: { search: `${volume}@archipelago-backup` } }),
    /** Returns a context whose target blocks when it is asked for chunks. */
    stalling() {
      const [reached, resumed] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
      const target: Target = plainTarget(new DirectoryTarget(path));
      target.list = async function* (directory) {
        if (directory.startsWith('chunks')) {
          reached.resolve();
          await resumed.promise;
        }
        yield* context.target.list(directory);
      };
      return { context: { ...context, target }, reached: reached.promise, resume: resumed.resolve };
    },
  };
}
