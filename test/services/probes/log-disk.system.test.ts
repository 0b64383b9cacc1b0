/** The test of the Raft log disk on real file systems. */
import { execFileSync } from 'node:child_process';
import { expect, it, onTestFinished } from 'vitest';
import { testLogDisk } from '../../../src/services/probes/log-disk.ts';
import { freshDirectory, removeDirectory } from '../../blocker/support.ts';
import { DISK_TOOLS } from '../../support/overcommitted-disk.ts';
import { requireTools } from '../../support/tools.ts';

requireTools(DISK_TOOLS)('the Raft log disk', () => {
  it('is not full if its file system reports no size', async () => {
    const directory = freshDirectory();
    execFileSync('mount', ['-t', 'ramfs', 'none', directory]);
    onTestFinished(() => {
      execFileSync('umount', [directory]);
      removeDirectory(directory);
    });
    expect(await testLogDisk(directory)).toBe(Number.POSITIVE_INFINITY);
  });
});
