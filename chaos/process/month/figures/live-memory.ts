/** Measures the memory that processes still use after a garbage collection, through `probe.ts`. */
import { readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { pathExists } from '../../../../src/base/index.ts';
import { run } from '../../programs.ts';
import { eventually } from '../../wait.ts';
import type { LiveMemory } from './probe.ts';
import type { NodeProcess } from './processes.ts';
import type { Measurements } from './series.ts';

/** Returns a prefix for `Cluster.surroundings`. The probes use `directory`, and the `preloads` load after them. */
export async function prepareProbes(directory: string, ...preloads: string[]): Promise<string[]> {
  const source = join(import.meta.dirname, 'malloc-used.c');
  await run('cc', ['-shared', '-fPIC', source, '-o', join(directory, 'malloc-used.node')]);
  const imports = [import.meta.resolve('./probe.ts'), ...preloads].map((url) => `--import=${url}`);
  return ['env', `NODE_OPTIONS=--expose-gc ${imports.join(' ')}`, `ARCHIPELAGO_PROBE_DIRECTORY=${directory}`];
}

/** The processes must have the probe, because the signal ends any other. */
export async function measureLiveMemory(directory: string, processes: readonly NodeProcess[]): Promise<Measurements> {
  const liveHeap: Record<string, number> = {};
  const mallocUsed: Record<string, number> = {};
  for (const { name, pid } of processes) {
    const file = join(directory, `${pid}.json`);
    rmSync(file, { force: true });
    process.kill(pid, 'SIGUSR2');
    await eventually(`${name} reports its live memory`, () => pathExists(file));
    const { heapBytes, mallocBytes }: LiveMemory = JSON.parse(readFileSync(file, 'utf8'));
    liveHeap[name] = heapBytes;
    mallocUsed[name] = mallocBytes;
  }
  return { liveHeap, mallocUsed };
}
