/** The memory trimmer returns real pages. Each case has a process of its own, in which nothing else frees memory. */
import { join } from 'node:path';
import { beforeAll, expect, it } from 'vitest';
import { run } from '../../chaos/process/programs.ts';
import { requireTools } from '../support/tools.ts';
import { ROOT } from '../tiers.ts';

/** Keeps every tenth of `count` values, calls the trimmer, and prints once `measure` has dropped by 20 MiB. */
const scriptFor = (value: string, count: number, call: string, measure: string) => `
  import { setTimeout as sleep } from 'node:timers/promises';
  import { getHeapStatistics } from 'node:v8';
  import { loadTrimmer } from ${JSON.stringify(join(ROOT, 'src/base/trimmer.ts'))};
  const trimmer = loadTrimmer();
  const values = Array.from({ length: ${count} }, () => ${value});
  gc();
  for (let at = 0; at < values.length; at++) if (at % 10 !== 0) values[at] = null;
  gc();
  const before = ${measure};
  trimmer.${call}();
  for (let polls = 0; polls < 2000 && before - ${measure} < 20 << 20; polls++) await sleep(10);
  console.log(before - ${measure} >= 20 << 20, values.length);`;

const FLAGS = ['--expose-gc', '--no-concurrent-array-buffer-sweeping', '--no-memory-reducer', '--input-type=module'];

requireTools(['cc'])('the memory trimmer', () => {
  beforeAll(() => run('sh', [join(ROOT, 'scripts/build-trim.sh')]).then(() => undefined));

  it.each([
    ['trimMalloc', 'Buffer.alloc(32_768, 1)', 4000, 'process.memoryUsage.rss()'],
    ['compactHeap', 'new Array(100).fill(1)', 100_000, 'getHeapStatistics().total_physical_size'],
  ])('returns the free pages between live allocations: %s', async (call, value, count, measure) => {
    expect(await run(process.execPath, [...FLAGS, '-e', scriptFor(value, count, call, measure)])).toBe(
      `true ${count}\n`,
    );
  });
});
