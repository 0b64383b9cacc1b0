/**
 * Resident anonymous memory of a node with and without the memory trimmer: after its start, and after a burst of I/O.
 *
 * `ours` has the trimmer, and `peer` lacks it. Each is a copy of this checkout, with a filled compile cache, a directory
 * store and an object gateway. It takes about six minutes. `--seconds N` shortens each wait for a trim, for a test of the
 * benchmark itself.
 */
import { randomBytes } from 'node:crypto';
import { cpSync, rmSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { Cluster } from '../chaos/process/cluster.ts';
import { run as execute } from '../chaos/process/programs.ts';
import { sleep } from '../chaos/process/wait.ts';
import { forEachBounded } from '../src/base/index.ts';
import { groupMembers } from '../src/daemon/processes.ts';
import type { BenchResult } from './main.ts';
import { anonymousMib } from './support/memory.ts';
import { ObjectClient } from './support/objects/client.ts';
import { inDirectory } from './support/processes.ts';

const ROOT = join(import.meta.dirname, '..');
/** The ages at which a process trims, from its third trim on. */
const TRIM_AGES_MS = [28_000, 60_000, 124_000, 252_000, 508_000];
const TRIM_DURATION_MS = 5000;
/** Gives V8 the time to shrink its heap by itself. */
const MIN_IDLE_MS = 30_000;
const IN_FLIGHT = 16;
const DISK_REQUESTS = [
  { bytes: 1 << 20, count: 256 },
  { bytes: 4096, count: 10_000 },
];
const OBJECTS = [
  { bytes: 8 << 20, count: 32 },
  { bytes: 4096, count: 500 },
];

export async function run(args: readonly string[]): Promise<BenchResult[]> {
  const { values } = parseArgs({ args: [...args], options: { seconds: { type: 'string', default: 'Infinity' } } });
  const maxWaitMs = Number(values.seconds) * 1000;
  await execute('sh', [join(ROOT, 'scripts/build-trim.sh')]);
  const ours = await inDirectory((directory) => measure(directory, true, maxWaitMs));
  const peer = await inDirectory((directory) => measure(directory, false, maxWaitMs));
  return Object.entries(ours).map(([name, mib]) => {
    const without = peer[name]!;
    return { case: name, ours: mib, peer: without, ratio: Number((mib / without).toFixed(2)), unit: 'MiB' };
  });
}

async function measure(directory: string, hasTrimmer: boolean, maxWaitMs: number): Promise<Record<string, number>> {
  const cluster = new Cluster(directory, install(join(directory, 'program'), hasTrimmer));
  const client = new ObjectClient(IN_FLIGHT);
  const memory = () => Math.round(groupMembers(cluster.daemon('n1')).reduce((sum, pid) => sum + anonymousMib(pid), 0));
  try {
    // The first start fills the compile cache.
    await cluster.up('--nodes', '1');
    await cluster.createVolume('disk', '1G');
    const { key, authUrl } = await cluster.json<{ key: string; authUrl: string }>('account', 'create', 'bench');
    const signIn = () => client.signInWhenUp(authUrl, 'bench:admin', key);
    await signIn();
    await client.ask('PUT', 'box');
    await cluster.down();

    const oldestMs = performance.now();
    await cluster.up();
    await signIn();
    await client.ask('GET', 'box');
    const youngestMs = performance.now();
    const awaitTrim = (ageMs: number) =>
      sleep(Math.min(maxWaitMs, youngestMs + ageMs + TRIM_DURATION_MS - performance.now()));
    await awaitTrim(TRIM_AGES_MS[0]!);
    const started = memory();
    await burst(cluster, client);
    const loaded = memory();
    const nextAgeMs = TRIM_AGES_MS.find((ageMs) => oldestMs + ageMs > performance.now() + MIN_IDLE_MS);
    if (nextAgeMs === undefined) throw new Error('the burst has taken too long');
    await awaitTrim(nextAgeMs);
    return { 'idle after the start': started, 'at the end of a burst': loaded, 'idle after the burst': memory() };
  } finally {
    client.close();
    await cluster.endEverything();
  }
}

/** Returns the launcher of the copy. */
function install(directory: string, hasTrimmer: boolean): string {
  for (const name of ['bin', 'build', 'src', 'package.json'])
    cpSync(join(ROOT, name), join(directory, name), { recursive: true });
  symlinkSync(join(ROOT, 'node_modules'), join(directory, 'node_modules'));
  if (!hasTrimmer) rmSync(join(directory, 'build/archipelago_trim.node'));
  return join(directory, 'bin/archipelago.js');
}

async function burst(cluster: Cluster, client: ObjectClient): Promise<void> {
  for (const { bytes, count } of DISK_REQUESTS) {
    const requests = ['bench', '-f', 'raw', '-d', `${IN_FLIGHT}`, '-s', `${bytes}`, '-c', `${count}`];
    for (const mode of [['-w', '--pattern=1'], []])
      await execute('qemu-img', [...requests, ...mode, cluster.uri('disk', 'n1')]);
  }
  for (const { bytes, count } of OBJECTS) {
    const paths = Array.from({ length: count }, (_, place) => `box/${bytes}-${place}`);
    await forEachBounded(paths, IN_FLIGHT, async (path) => {
      await client.ask('PUT', path, randomBytes(bytes));
      await client.download(path);
    });
  }
}
