/** A wrong wall clock for a node, through libfaketime. Its monotonic clock stays right. */
import { run } from './programs.ts';

/** Returns a prefix for `Cluster.surroundings`. `settings` are variables of libfaketime, such as `FAKETIME=+1h`. */
export async function fakeWallClock(...settings: string[]): Promise<string[]> {
  const library = (await run('faketime', ['-m', '-f', '+0', 'printenv', 'LD_PRELOAD'])).trim();
  const monotonic = ['FAKETIME_DONT_FAKE_MONOTONIC=1', 'FAKETIME_FORCE_MONOTONIC_FIX=0'];
  return ['env', `LD_PRELOAD=${library}`, ...monotonic, ...settings];
}
