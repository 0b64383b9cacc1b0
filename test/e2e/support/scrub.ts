/** Scrubs a cluster, and damages the block objects of its store. */
import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'vitest';
import { filesBelow } from '../../../chaos/process/store-files.ts';
import type { ScrubView } from '../../../src/api/admin.ts';
import type { Cluster } from './cluster.ts';

/** Replaces the only block object that begins with `start`. A change that returns null removes it. */
export type DamageBlock = (start: Buffer, change: (content: Buffer) => Buffer | null) => Promise<void>;

export function flipBit(content: Buffer): Buffer {
  const changed = Buffer.from(content);
  changed[5000]! ^= 1;
  return changed;
}

export function damageFiles(cluster: Cluster): DamageBlock {
  return async (start, change) => {
    const paths = filesBelow(join(cluster.directory, 'store/blocks'));
    const found = paths.filter((path) => readFileSync(path).subarray(0, start.length).equals(start));
    expect(found).toHaveLength(1);
    const changed = change(readFileSync(found[0]!));
    if (changed === null) rmSync(found[0]!);
    else writeFileSync(found[0]!, changed);
  };
}

/** Runs a scrub that must complete. `names` are those of the damaged items. */
export async function scrub(cluster: Cluster, via?: string) {
  const { status, stdout, stderr } = await cluster.cli(['scrub', 'run'], via === undefined ? {} : { via });
  expect(stderr).toBe('');
  const result = JSON.parse(stdout) as NonNullable<ScrubView['last']>;
  expect(status).toBe(result.damagedCount === 0 ? 0 : 1);
  return { ...result, names: result.damaged.map(({ name }) => name) };
}
