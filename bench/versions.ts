/**
 * The loads of `disks` on this checkout and on the latest release, in alternating turns.
 *
 * It takes the arguments of `disks`. The release comes from the git history, and gets the read helper too.
 */
import { run as execute } from '../chaos/process/programs.ts';
import { previousRelease } from '../chaos/process/released.ts';
import { run as runDisks } from './disks.ts';
import type { BenchResult } from './main.ts';

export async function run(args: readonly string[]): Promise<BenchResult[]> {
  const release = await previousRelease();
  await execute('sh', ['scripts/build-read-helper.sh', '--if-possible'], { directory: release });
  return runDisks(['--only', 'file,forwarded,ceph', '--peers', 'none', '--against', release, ...args]);
}
