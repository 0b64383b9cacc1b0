/** The read helper's sync thread, on the real kernel. */
import { execFileSync } from 'node:child_process';
import { closeSync, openSync, writeSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, beforeAll, beforeEach, expect, it, onTestFinished } from 'vitest';
import { loadReadHelper } from '../../../src/blocker/file/reads/read-helper.ts';
import { withSyncThread } from '../../../src/blocker/file/sync/sync-thread.ts';
import { syncData } from '../../../src/blocker/file/system/durability.ts';
import { type FileSystem, systemFiles } from '../../../src/blocker/file/system/file-system.ts';
import { requireTools } from '../../support/tools.ts';
import { ROOT } from '../../tiers.ts';
import { freshDirectory, removeDirectory } from '../support.ts';

let files: FileSystem;
/** The syncs that the thread has left to the pool. They start only when a test calls them. */
let pooled: (() => void)[];
let directory: string;

function open(path: string): number {
  const fd = openSync(path, 'w');
  onTestFinished(() => closeSync(fd));
  return fd;
}

requireTools(['cc'])('the sync thread', () => {
  beforeAll(() => {
    execFileSync('sh', [join(ROOT, 'scripts/build-read-helper.sh')]);
    const fdatasync: FileSystem['fdatasync'] = (...sync) => pooled.push(() => systemFiles.fdatasync(...sync));
    files = withSyncThread({ ...systemFiles, fdatasync }, loadReadHelper(ROOT));
  });
  beforeEach(() => {
    pooled = [];
    directory = freshDirectory();
  });
  afterEach(() => removeDirectory(directory));

  it('completes every sync of a series, whether or not it waits for the disk', async () => {
    const fd = open(join(directory, 'file'));
    for (let count = 0; count < 20_000; count++) {
      if (count % 100 === 0) writeSync(fd, 'data');
      await syncData(files, fd);
    }
    expect(pooled).toEqual([]);
  });

  it('reports a failure as Node does, and does not repeat the sync', async () => {
    const fd = open('/dev/null');
    const { message, code, errno, syscall } = await syncData(systemFiles, fd).catch((error) => error);
    expect(code).toBe('EINVAL');
    await expect(syncData(files, fd)).rejects.toMatchObject({ message, code, errno, syscall });
    await syncData(files, open(join(directory, 'file')));
    expect(pooled).toEqual([]);
  });

  it('leaves syncs to the pool while any other is in flight', async () => {
    const fd = open(join(directory, 'file'));
    const [first, second] = [syncData(files, fd), syncData(files, fd)];
    await first;
    const third = syncData(files, fd);
    expect(pooled).toHaveLength(2);
    for (const start of pooled.splice(0)) start();
    await Promise.all([second, third]);
    await syncData(files, fd);
    expect(pooled).toEqual([]);
  });
});
