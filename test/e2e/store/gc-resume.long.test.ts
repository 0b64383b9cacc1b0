/** A full scan outlives the leader that started it. */
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { expect, it } from 'vitest';
import { filesBelow } from '../../../chaos/process/store-files.ts';
import type { GcView } from '../../../src/api/admin.ts';
import { objectPath } from '../../../src/blocker/file/layout.ts';
import { startCluster } from '../support/cluster.ts';
import { eventually } from '../support/wait.ts';

const GENERATIONS = 10;
const OBJECTS = 32;

it('a new leader sweeps only the rest of the store, under the same cycle number', async () => {
  const cluster = await startCluster();
  await cluster.json('volume', 'create', 'disk', '--size', '16M');
  for (let count = 0; count <= GENERATIONS; count++) await cluster.json('volume', 'snapshot', 'disk', `disk@${count}`);
  const { names } = cluster;
  await cluster.down();
  for (const name of names) {
    const file = join(cluster.directory, name, 'node.toml');
    writeFileSync(file, `${readFileSync(file, 'utf8')}\n[gc]\nintervalMs = 0\nmaxOperationsPerSecond = 16\n`);
  }
  const store = join(cluster.directory, 'store');
  const plantGarbage = (generation: number, index: number) => {
    const path = objectPath(store, generation, index);
    mkdirSync(dirname(path), { recursive: true });
    writeFileSync(path, 'x');
  };
  for (let generation = 1; generation <= GENERATIONS; generation++)
    for (let index = 0; index < OBJECTS; index++) plantGarbage(generation, index);
  const remaining = () => filesBelow(join(store, 'blocks')).length;
  await cluster.up();

  const requested = cluster.cli(['gc', 'run']);
  await eventually('half of the garbage is freed', () => remaining() <= (GENERATIONS * OBJECTS) / 2, 60_000);
  const { running } = await cluster.json<GcView>('gc', 'status');
  await cluster.kill(running!.node);
  plantGarbage(1, 0);
  // There is no status until a new leader is elected.
  const status = () => cluster.json<GcView>('gc', 'status').catch(() => null);
  await eventually('the cycle has ended', async () => (await status())?.running === null, 60_000);
  const { last } = (await status())!;
  expect(last).toMatchObject({ cycle: running!.cycle, error: null });
  expect(last!.node).not.toBe(running!.node);
  expect(remaining()).toBe(1);

  await requested;
  await cluster.json('gc', 'run');
  expect(remaining()).toBe(0);
}, 180_000);
