/** `volume hash` and `scrub` on one node, with damage in its store. */
import { createHash, randomBytes } from 'node:crypto';
import { join } from 'node:path';
import { expect } from 'vitest';
import { requestObject, serveObjects } from '../../../chaos/process/file-service.ts';
import { run } from '../../../chaos/process/programs.ts';
import { filesBelow } from '../../../chaos/process/store-files.ts';
import { requireTools } from '../../support/tools.ts';
import { qemuIo } from '../support/clients.ts';
import { startCluster } from '../support/cluster.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { damageFiles, flipBit, scrub } from '../support/scrub.ts';

const MIB = 1 << 20;
const sha256 = (...parts: Buffer[]) => createHash('sha256').update(Buffer.concat(parts)).digest();

requireTools(['qemu-io', 'curl'])('a scrub', () => {
  daemonTest('names damaged objects, hashed snapshots and clones, and an upload heals them', async () => {
    const cluster = await startCluster({ nodes: 1, store: 'file' });
    const damage = damageFiles(cluster);
    const written = Buffer.alloc(MIB, 0x11);
    await cluster.createVolume('disk', '8M');
    await qemuIo(cluster.uri('disk', 'n1'), 'write -P 0x11 0 1M');
    await cluster.json('volume', 'snapshot', 'disk', 'monday');
    const hashed = { name: 'monday', hash: sha256(sha256(written), sha256()).toString('hex'), stored: true };
    expect(await cluster.json('volume', 'hash', 'monday'), 'no account exists yet').toEqual(hashed);
    expect((await cluster.cli(['volume', 'hash', 'disk'])).error).toMatchObject({ code: 'invalid-argument' });

    const service = await serveObjects(cluster, 'box');
    const content = randomBytes(MIB);
    const request = (method: string, name: string, body?: Buffer) =>
      requestObject(service, 0, `box/${name}`, { method, ...(body && { body }), timeoutMs: 60_000 });
    expect(await request('PUT', 'image', content)).toMatchObject({ status: 201 });
    await cluster.json('volume', 'clone', 'object:/demo/box/image', 'vm');
    await damage(content, flipBit);
    await damage(written, (block) => block.subarray(0, 4096));
    expect((await scrub(cluster)).names).toEqual(['/demo/box/image', 'monday', 'disk', 'vm']);
    expect(await request('GET', 'image')).not.toMatchObject({ status: 200 });
    const metrics = await await run('curl', [
      '-sf',
      '--unix-socket',
      cluster.node('n1').adminSocket,
      'http://node/metrics',
    ]);
    expect(metrics).toMatch(/^archipelago_scrub_damaged 4$/m);
    expect(metrics).toMatch(/^archipelago_damaged_blocks 2$/m);
    expect(metrics).toMatch(/^archipelago_object_checksum_mismatches_total 1$/m);

    const refusesReads = async (...names: string[]) => {
      for (const name of names)
        await expect(qemuIo(cluster.uri(name, 'n1'), 'read 0 4k'), name).rejects.toThrow(/Input\/output error/);
    };
    await refusesReads('vm', 'disk');
    await cluster.down();
    await cluster.up();
    await refusesReads('vm');
    await qemuIo(cluster.uri('disk', 'n1'), 'write -P 0x33 8k 4k', 'read -P 0x33 8k 4k', 'read -P 0 4M 4k');

    await expect.poll(() => request('HEAD', 'image'), { timeout: 60_000 }).toMatchObject({ status: 200 });
    expect(await request('PUT', 'image', content)).toMatchObject({ status: 201 });
    await qemuIo(cluster.uri('vm', 'n1'), 'read 0 4k');
    const warnings = [expect.stringMatching(/^monday is damaged.* at byte 0;/)];
    expect(await cluster.json('volume', 'clone', 'monday', 'late')).toMatchObject({ warnings });
    expect(await request('PUT', 'disk', written)).toMatchObject({ status: 201 });
    expect(await scrub(cluster)).toMatchObject({ ok: true, objects: 2, snapshots: 1 });

    // A snapshot is hashed during damage, of which an object has a copy. Then the operator restores the block.
    const blocks = () => filesBelow(join(cluster.directory, 'store/blocks'));
    const [older, right] = [blocks(), Buffer.alloc(MIB, 0x22)];
    await cluster.createVolume('other', '4M');
    await qemuIo(cluster.uri('other', 'n1'), 'write -P 0x22 0 1M');
    const block = blocks().find((path) => !older.includes(path))!;
    const accept = (name: string) => cluster.cli(['scrub', 'accept', name]);
    expect((await accept(block)).error?.message).toBe("volume 'other' may still write to this block");
    await cluster.json('volume', 'snapshot', 'other', 'tuesday');
    await damage(right, flipBit);
    await cluster.json('volume', 'hash', 'tuesday');
    await damage(flipBit(right), flipBit);
    expect(await request('PUT', 'export', flipBit(right))).toMatchObject({ status: 201 });
    expect((await accept(block.replace(/0$/, '7'))).error).toMatchObject({ hint: 'restore it first' });
    expect((await accept(block)).value).toMatchObject({ sha256: sha256(right).toString('hex') });
    expect(await scrub(cluster)).toMatchObject({ ok: true, snapshots: 2 });
    await qemuIo(cluster.uri('tuesday', 'n1'), 'read -P 0x22 0 1M');
  });
});
