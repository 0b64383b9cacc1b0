/** Folders of files through S3, with rclone. */
import { randomBytes } from 'node:crypto';
import { mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { startCluster } from '../../chaos/process/cluster.ts';
import { type S3Access, startMinio } from '../../chaos/process/minio.ts';
import { run } from '../../chaos/process/programs.ts';
import { createDirectory } from '../support/interruptible.ts';
import { whenUp } from '../support/objects/s3-peers.ts';
import type { PrepareTasks, Task } from './task.ts';

const MIB = 2 ** 20;

interface CreatedUser {
  readonly authUrl: string;
  readonly s3: Omit<S3Access, 'endpoint'>;
}

export const prepareFiles: PrepareTasks = async ({ atEnd }, scale) => {
  const directory = createDirectory(atEnd);
  const cluster = await startCluster(atEnd, '--nodes', '1');
  const { authUrl, s3 } = await cluster.json<CreatedUser>('account', 'create', 'bench');
  const servers = {
    ours: { ...s3, endpoint: new URL(authUrl).origin },
    peer: await startMinio(join(directory, 'minio'), atEnd),
  };
  const rclone = (side: keyof typeof servers, line: string) => {
    const { endpoint, accessKey, secretKey } = servers[side];
    const remote = { TYPE: 's3', PROVIDER: 'Other', ENDPOINT: endpoint };
    const settings = Object.entries({ ...remote, ACCESS_KEY_ID: accessKey, SECRET_ACCESS_KEY: secretKey });
    const environment = [`PATH=${process.env['PATH']}`, `HOME=${directory}`, 'AWS_EC2_METADATA_DISABLED=true'].concat(
      settings.map(([name, value]) => `RCLONE_CONFIG_S3_${name}=${value}`),
    );
    return run('env', ['-i', ...environment, 'rclone', ...line.replaceAll('SIDE', side).split(' ')], { directory });
  };
  await whenUp(() => rclone('ours', 'mkdir s3:files'));
  await rclone('peer', 'mkdir s3:files');
  const inputs = [
    { folder: 'documents', count: Math.ceil(1000 * scale), bytes: 20_000, size: '20 kB' },
    { folder: 'photos', count: Math.ceil(60 * scale), bytes: 3_000_000, size: '3 MB' },
    { folder: 'video', count: 1, bytes: Math.ceil(400 * scale) * MIB, size: `${Math.ceil(400 * scale)} MiB` },
  ];
  return async () => {
    rmSync(join(directory, 'local'), { recursive: true, force: true });
    const tasks = inputs.flatMap(({ folder, count, bytes, size }) => {
      // New content in each round, because the store would recognize the old.
      mkdirSync(join(directory, 'local', folder), { recursive: true });
      for (let place = 0; place < count; place++)
        writeFileSync(join(directory, 'local', folder, `${place}`), randomBytes(bytes));
      const task = (name: string, line: string): Task => ({
        name: `${name}: ${count} × ${size}`,
        ours: () => rclone('ours', line),
        peer: () => rclone('peer', line),
      });
      return [
        task('upload', `copy local/${folder} s3:files/${folder}`),
        task('unchanged sync', `sync local/${folder} s3:files/${folder}`),
        task('download', `copy s3:files/${folder} local/SIDE/${folder}`),
        task('rename', `move s3:files/${folder} s3:files/renamed`),
        task('delete', 'delete s3:files/renamed'),
      ];
    });
    await run('sync', ['--file-system', directory]);
    return tasks;
  };
};
