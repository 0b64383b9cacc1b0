/** Scrubs a cluster, and damages the block objects of its store. */
import { readFileSync, rmSync, statSync, truncateSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'vitest';
import { filesBelow } from '../../../chaos/process/store-files.ts';
import type { ScrubView } from '../../../src/api/admin.ts';
import { type Generation, silentLog } from '../../../src/base/index.ts';
import { type NodeStore, type ObjectName, storeCall } from '../../../src/blocker/index.ts';
import { loadConfig } from '../../../src/daemon/config.ts';
import { openStore } from '../../../src/daemon/open-store.ts';
import type { Cluster } from './cluster.ts';

/** Replaces the only block object that begins with `start`. A change that returns null removes it. */
export type DamageBlock = (start: Buffer, change: (content: Buffer) => Buffer | null) => Promise<void>;

export function flipBit(content: Buffer): Buffer {
  const changed = Buffer.from(content);
  changed[5000]! ^= 1;
  return changed;
}

/** In an encrypted store, `start` and `change` refer to the plaintext. */
export function damageFiles(cluster: Cluster): DamageBlock {
  return async (start, change) => {
    const config = join(cluster.directory, cluster.names[0]!, 'node.toml');
    const store = cluster.isEncrypted ? await openStore(loadConfig(config), true, silentLog) : null;
    try {
      const found: [path: string, content: Buffer][] = [];
      for (const path of filesBelow(join(cluster.directory, 'store/blocks'))) {
        const content = store === null ? readFileSync(path) : await decryptFile(store, path);
        if (content.subarray(0, start.length).equals(start)) found.push([path, content]);
      }
      expect(found.map(([path]) => path)).toHaveLength(1);
      const [path, content] = found[0]!;
      const changed = change(content);
      if (changed === null) rmSync(path);
      else if (store === null) writeFileSync(path, changed);
      else await store.restoreBlock(nameOf(path), changed).then(() => truncateSync(path, changed.length));
    } finally {
      await store?.close();
    }
  };
}

function nameOf(path: string): ObjectName {
  const [generation, index] = path
    .split('/')
    .slice(-2)
    .map((digits) => Number.parseInt(digits, 16));
  return { generation: generation as Generation, index: index! };
}

async function decryptFile(store: NodeStore, path: string): Promise<Buffer> {
  const { generation, index } = nameOf(path);
  const [object, content] = [store.immutableObject(generation, index), Buffer.alloc(statSync(path).size)];
  await storeCall((waiter) => object.read(0, content, waiter)).finally(() => object.release());
  return content;
}

/** Runs a scrub that must complete. `names` are those of the damaged items. */
export async function scrub(cluster: Cluster, via?: string) {
  const { status, stdout, stderr } = await cluster.cli(['scrub', 'run'], via === undefined ? {} : { via });
  expect(stderr).toBe('');
  const result = JSON.parse(stdout) as NonNullable<ScrubView['last']>;
  expect(status).toBe(result.damagedCount === 0 ? 0 : 1);
  return { ...result, names: result.damaged.map(({ name }) => name) };
}
