/** A few cases of the damage sweep on a real Ceph. test/e2e/soak/damage.long.test.ts runs them all. */
import { readFileSync } from 'node:fs';
import { expect, it, onTestFinished } from 'vitest';
import { SweptRados } from '../../../chaos/damage/rados-store.ts';
import type { Generation } from '../../../src/base/index.ts';
import { digestOf } from '../../../src/objects/core/hashes.ts';
import { checksumsIfIntact } from '../../../src/objects/data/block-inspection.ts';
import { ContentReader } from '../../../src/objects/data/content-reader.ts';
import { expectOutcomes } from '../../chaos/damage-outcomes.ts';
import { requireTools } from '../../support/tools.ts';
import { CEPH_TOOLS, sharedCeph } from '../support/ceph.ts';
import { qemuIo } from '../support/clients.ts';
import { startCluster } from '../support/cluster.ts';
import { run } from '../support/processes.ts';
import { scrub } from '../support/scrub.ts';

requireTools(CEPH_TOOLS)('the damage sweep on Ceph', () => {
  // Log 1 is that of a volume, log 8 that of the object index, log b is sealed, and log 18 has slots.
  it('gives correct data or an error while an object or an attribute is damaged, and loses nothing', async () => {
    const ceph = await sharedCeph();
    await expectOutcomes(() => new SweptRados(ceph), {
      // Volume 1 has had a takeover, so the checkpoint before the GC cycle replaces its log. Volume 3 has not.
      'running: maps/header.1 emptied': 'no effect',
      'running: maps/header.3 emptied': 'error',
      'running, then handed over: maps/journal.1.4 cut by a frame': 'error',
      'running, then written to and restarted: attribute epoch of maps/journal.b.ffffffff flipped in the middle':
        'error',
      'stopped: blocks/block.6.2 flipped in the middle': 'error',
      'stopped: maps/header.1 deleted': 'error',
      'stopped: maps/page.1.1 deleted': 'error',
      'killed: maps/journal.8.2 deleted': 'error',
      'killed: attribute segments of maps/header.8 cut in half': 'error',
      'killed: attribute epoch of maps/header.1 deleted': 'error',
      'killed right after a flush: maps/journal.8.2 cut by a byte': 'error',
      'killed right after a flush: maps/journal.1.4 cut by a frame': 'torn journal end',
      'killed with logged writes: maps/writes.18.0 deleted': 'error',
      'killed with logged writes, then accepted: maps/writes.18.1 flipped in the middle': 'error',
      'killed with logged writes, then accepted: attribute slots of maps/header.18 flipped at the end': 'error',
      'stopped with emptied slots, then accepted: attribute slots of maps/header.18 deleted': 'error',
      'logging, then written to, killed and accepted: maps/writes.18.2 cut by a page': 'error',
    });
  });

  it('does not accept a cached block for deduplication after the store has lost it', async () => {
    const store = new SweptRados(await sharedCeph());
    const blockStore = await store.open(false);
    onTestFinished(() => blockStore.close().then(() => store.dispose()));
    const reader = new ContentReader({ blockStore } as never);
    const [data, block] = [Buffer.alloc(65_536, 7), { generation: 1 as Generation, index: 0 }];
    const piece = { length: data.length, block, ...digestOf(data, true) };
    const cacheAndLose = async () => {
      const name = 'blocks/block.0000000000000001.00000000';
      await store.set(name, { data, attributes: {} });
      await reader.verify(piece);
      await store.set(name, null);
    };
    await cacheAndLose();
    await expect(reader.verify(piece)).rejects.toMatchObject({ code: 'corrupt' });
    await cacheAndLose();
    expect(await checksumsIfIntact(reader, { ...piece, sha256: piece.sha256! })).toBeNull();
  });
});

requireTools([...CEPH_TOOLS, 'qemu-io'])('`rados put` and `scrub accept`', () => {
  it('restore blocks of any size that were hashed during their damage', async () => {
    const { confFile, blocksPool } = await sharedCeph();
    const cluster = await startCluster({ nodes: 1 });
    const namespace = /namespace = "(.+)"/.exec(readFileSync(`${cluster.directory}/n1/node.toml`, 'utf8'))![1]!;
    const rados = (...args: string[]) => run('rados', ['--conf', confFile, '-p', blocksPool, '-N', namespace, ...args]);
    const backup = `${cluster.directory}/backup`;
    const sizes = ['4M', '8M'];
    for (const size of sizes) {
      await cluster.json('volume', 'create', `disk-${size}`, '--size', size, '--block-size', size);
      await qemuIo(cluster.uri(`disk-${size}`, 'n1'), `write -P 0x22 0 ${size}`);
      const block = (await rados('ls'))
        .match(/^block\..+/gm)!
        .sort()
        .at(-1)!;
      if (size === '4M') {
        // A clean stop releases the volume, whose next owner writes the same block object.
        await cluster.terminate('n1');
        await cluster.start('n1');
        await cluster.ready('n1');
        expect((await cluster.cli(['scrub', 'accept', block])).error).toMatchObject({ code: 'conflict' });
      }
      await cluster.json('volume', 'snapshot', `disk-${size}`, `snap-${size}`);
      await rados('get', block, backup);
      await rados('truncate', block, '4096');
      await cluster.json('volume', 'hash', `snap-${size}`);
      await qemuIo(cluster.uri(`snap-${size}`, 'n1'), 'read -P 0 4k 4k');
      await rados('put', block, backup);
      await cluster.json('scrub', 'accept', block);
      await qemuIo(cluster.uri(`snap-${size}`, 'n1'), 'read -P 0x22 4k 4k');
    }
    // Only the hash of a whole block can be corrected.
    expect((await scrub(cluster)).names).toEqual(['snap-8M', 'disk-8M']);
    for (const size of sizes) await qemuIo(cluster.uri(`snap-${size}`, 'n1'), `read -P 0x22 0 ${size}`);
  });
});
